//! Three sites and the faults of their links, for the simulator and the drill `day`.
//!
//! Each site has clients behind a load balancer, an instance and a member of etcd. A and B have a cluster each, and A's is the primary.
//!
//! A caller plays a [`Scene`], drawn or [`written`]. It carries out the [`Links`] after each [`Change`], and records them for the judge in a
//! [`Network`](crate::judge::Network).

mod draw;
mod links;
pub mod written;

pub use draw::draw;
pub use links::Links;

use std::{fmt, time::Duration};

/// Changes, each with the time until the next. The last one heals all links. It is written for a chain that is active in A.
pub type Scene = Vec<(Change, Duration)>;

/// A data centre.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    /// It has the primary.
    A,
    /// It has the standby.
    B,
    /// It has no cluster.
    C,
}

/// An end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// The applications of a site, with their load balancer. That checks `/readyz`, and prefers the instance of its site.
    Clients(Site),
    /// An instance of Pointsman.
    Instance(Site),
    /// A member of etcd.
    Etcd(Site),
    /// All brokers of a cluster.
    Cluster(Site),
}

/// A set of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Nodes(u16);

/// How one direction of a link fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Its packets are dropped.
    Silence,
    /// The connections that its sender opens are reset and refused, as by a firewall.
    Reset,
    /// Its packets take so long.
    Delay(Duration),
}

/// A failure of all links between two sets of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cut {
    /// One side.
    pub from: Nodes,
    /// The other side.
    pub to: Nodes,
    /// Whether the direction from `to` to `from` still works.
    pub is_one_way: bool,
    /// How they fail.
    pub failure: Failure,
}

/// A step of a scene.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Further links fail.
    Cut(Cut),
    /// The active cluster loses its brokers and their disks, unless the chain has moved since the links were last whole.
    Destroy,
    /// All links work again. An empty cluster replaces a destroyed one, once the chain has left that.
    Heal,
}

impl Site {
    /// In the order of their [numbers](Self::number).
    pub const ALL: [Self; 3] = [Self::A, Self::B, Self::C];

    /// The number of its instance, its member of etcd and its cluster, from 0.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// The other site with a cluster. C stays C.
    pub const fn opposite(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
            Self::C => Self::C,
        }
    }
}

impl Node {
    /// All that exist.
    pub fn all() -> impl Iterator<Item = Self> {
        let of_site =
            |site| [Self::Clients(site), Self::Instance(site), Self::Etcd(site), Self::Cluster(site)];
        Site::ALL.into_iter().flat_map(of_site).filter(|node| *node != Self::Cluster(Site::C))
    }

    /// Where it is.
    pub const fn site(self) -> Site {
        let (Self::Clients(site) | Self::Instance(site) | Self::Etcd(site) | Self::Cluster(site)) = self;
        site
    }

    /// Whether the two exchange packets.
    pub fn talks_to(self, other: Self) -> bool {
        let has_traffic = matches!(
            (self, other),
            (Self::Instance(_), _) | (_, Self::Instance(_)) | (Self::Etcd(_), Self::Etcd(_))
        );
        has_traffic && self != other
    }

    fn mirrored(self) -> Self {
        match self {
            Self::Clients(site) => Self::Clients(site.opposite()),
            Self::Instance(site) => Self::Instance(site.opposite()),
            Self::Etcd(site) => Self::Etcd(site.opposite()),
            Self::Cluster(site) => Self::Cluster(site.opposite()),
        }
    }

    const fn bit(self) -> u16 {
        let kind = match self {
            Self::Clients(_) => 0,
            Self::Instance(_) => 1,
            Self::Etcd(_) => 2,
            Self::Cluster(_) => 3,
        };
        1 << (4 * self.site().number() + kind)
    }
}

impl Nodes {
    /// All instances.
    pub const INSTANCES: Self =
        Self::of(&[Node::Instance(Site::A), Node::Instance(Site::B), Node::Instance(Site::C)]);
    /// All members of etcd.
    pub const ETCD: Self = Self::of(&[Node::Etcd(Site::A), Node::Etcd(Site::B), Node::Etcd(Site::C)]);

    /// Just these.
    pub const fn of(nodes: &[Node]) -> Self {
        match nodes {
            [] => Self(0),
            [first, rest @ ..] => Self(first.bit() | Self::of(rest).0),
        }
    }

    /// Everything in a site.
    pub const fn site(site: Site) -> Self {
        Self::of(&[Node::Clients(site), Node::Instance(site), Node::Etcd(site), Node::Cluster(site)])
    }

    /// All other nodes.
    pub const fn others(self) -> Self {
        Self(!self.0)
    }

    /// Its nodes.
    pub fn iter(self) -> impl Iterator<Item = Node> {
        Node::all().filter(move |node| self.0 & node.bit() != 0)
    }
}

impl Cut {
    /// Both directions fall silent.
    pub const fn between(from: Nodes, to: Nodes) -> Self {
        Self { from, to, is_one_way: false, failure: Failure::Silence }
    }

    /// The same cut for a chain that is active in this site.
    pub fn for_active(self, active: Site) -> Self {
        let mirror = |nodes: Nodes| nodes.iter().map(Node::mirrored).collect();
        if active == Site::A { self } else { Self { from: mirror(self.from), to: mirror(self.to), ..self } }
    }
}

impl FromIterator<Node> for Nodes {
    fn from_iter<I: IntoIterator<Item = Node>>(nodes: I) -> Self {
        Self(nodes.into_iter().fold(0, |bits, node| bits | node.bit()))
    }
}

impl fmt::Debug for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
