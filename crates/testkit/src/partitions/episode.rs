//! Seeded faults of a fleet. Most scenes let one part of it try to switch while another part could still serve.

use crate::rng::Rng;
use std::{fmt, time::Duration};

/// The instances that run before an episode.
pub const INSTANCES: u8 = 3;
/// The number of the instance that may join during one.
pub const NEWCOMER: u8 = INSTANCES;
/// The members of etcd.
pub const MEMBERS: u8 = 3;
/// The operator repeats a switch after this time.
const RETRY: Duration = Duration::from_millis(700);

/// Each scene with its share in percent.
const SCENES: [(Scene, usize); 7] = [
    (Scene::Outage, 10),
    (Scene::Isolation, 25),
    (Scene::UnevenReturn, 15),
    (Scene::Newcomer, 12),
    (Scene::Sites, 10),
    (Scene::AnyLinks, 10),
    (Scene::Interruption, 18),
];

/// A server, by its number. Applications and the operator reach all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// An instance of Pointsman.
    Instance(u8),
    /// A member of etcd.
    Etcd(u8),
    /// All brokers of a cluster. Clusters 0 and 1 are the first chain, 2 and 3 the second.
    Cluster(u8),
}

/// One direction: the sender and the receiver.
pub type Link = (Node, Node);

/// A fault, its end, or a command. Any may come in any state, and may then have no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// These links lose their packets.
    Drop(Vec<Link>),
    /// The connections that their senders open are reset and refused, as by a firewall.
    Reject(Vec<Link>),
    /// They work again.
    Heal(Vec<Link>),
    /// SIGSTOP of an instance.
    Pause(u8),
    /// SIGCONT.
    Resume(u8),
    /// SIGKILL.
    Crash(u8),
    /// SIGTERM.
    Terminate(u8),
    /// An instance starts.
    Start(u8),
    /// SIGKILL of a member.
    KillEtcd(u8),
    /// A member starts.
    StartEtcd(u8),
    /// An instance gets the command to switch to the standby.
    Switch(u8),
}

/// The outline of an episode. All but the first get further random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scene {
    /// All instances lose etcd, and nothing else. Traffic has to go on.
    Outage,
    /// One or two instances lose etcd or are paused.
    Isolation,
    /// All lose etcd, and only some get it back.
    UnevenReturn,
    /// Only a new instance has etcd.
    Newcomer,
    /// All nodes are divided between two sides.
    Sites,
    /// Each link may fail.
    AnyLinks,
    /// etcd is lost during a switch.
    Interruption,
}

/// Some seconds of faults. At the end the caller repairs everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Episode {
    /// Its outline.
    pub scene: Scene,
    /// In the order of their times.
    pub actions: Vec<(Duration, Action)>,
    /// The time of its end.
    pub length: Duration,
}

struct Draw<'a> {
    rng: &'a mut Rng,
    clusters: u8,
    active: Node,
    actions: Vec<(Duration, Action)>,
}

impl Episode {
    /// Draws one for so many clusters. `active`: the one to leave. `latency`: about the time of a message.
    pub fn draw(rng: &mut Rng, clusters: u8, active: u8, latency: Duration) -> Self {
        let mut scenes = SCENES.into_iter().flat_map(|(scene, share)| std::iter::repeat_n(scene, share));
        let scene = scenes.nth(rng.below(100)).unwrap_or(Scene::Outage);
        let mut draw = Draw { rng, clusters, active: Node::Cluster(active), actions: Vec::new() };
        let length = draw.scene(scene, latency);
        while scene != Scene::Outage && draw.rng.chance(35) {
            draw.further_fault(length);
        }
        let mut actions = draw.actions;
        actions.retain(|(at, _)| *at <= length);
        actions.sort_by_key(|(at, _)| *at);
        Self { scene, actions, length }
    }

    /// Whether an instance loses this cluster.
    pub fn cuts(&self, cluster: u8) -> bool {
        self.failed_links().any(|(from, to)| [*from, *to].contains(&Node::Cluster(cluster)))
    }

    /// Whether one instance loses another.
    pub fn cuts_peers(&self) -> bool {
        self.failed_links().any(|link| matches!(link, (Node::Instance(_), Node::Instance(_))))
    }

    fn failed_links(&self) -> impl Iterator<Item = &Link> {
        self.actions.iter().flat_map(|(_, action)| match action {
            Action::Drop(links) | Action::Reject(links) => &links[..],
            _ => &[],
        })
    }
}

impl Draw<'_> {
    /// Returns its length. A lease ends after 2.5 s at most, and a leader waits up to 7 s after an outage.
    fn scene(&mut self, scene: Scene, latency: Duration) -> Duration {
        let (start, etcd) = (Duration::ZERO, members());
        let mut order = Vec::from_iter(0..INSTANCES);
        order.rotate_left(self.rng.below(INSTANCES.into()));
        let (victims, others) = order.split_at(1 + usize::from(self.rng.chance(35)));
        let overtime =
            if self.rng.chance(if matches!(scene, Scene::UnevenReturn | Scene::Newcomer) { 20 } else { 4 }) {
                self.rng.ms(4_000, 8_000)
            } else {
                start
            };
        let (from, deciders) = match scene {
            Scene::Outage => {
                self.lose_etcd(start);
                return self.rng.ms(2_000, 3_000) + overtime;
            }
            Scene::Interruption => {
                let at = self.within(latency * 60);
                self.actions.push((start, Action::Switch(others[0])));
                self.lose_etcd(at);
                return at + self.rng.ms(100, 2_500);
            }
            Scene::Isolation => {
                self.isolate(start, victims, others);
                (start, others)
            }
            Scene::UnevenReturn => {
                let at = self.rng.ms(300, 3_000);
                self.lose_etcd(start);
                self.actions.extend((0..MEMBERS).map(|member| (at, Action::StartEtcd(member))));
                self.actions
                    .push((at, Action::Heal(between(&etcd, &[instances(others), members()].concat()))));
                self.isolate(at, victims, others);
                (at, others)
            }
            Scene::Newcomer => {
                let at = self.rng.ms(0, 3_000);
                self.cut(start, between(&instances(&order), &etcd));
                self.cut_some(at, between(&instances(&order), &instances(&[NEWCOMER])));
                self.actions.push((at, Action::Start(NEWCOMER)));
                (at, &[NEWCOMER][..])
            }
            Scene::Sites => {
                let (here, there): (Vec<_>, Vec<_>) =
                    self.nodes().into_iter().partition(|_| self.rng.chance(50));
                self.cut(start, between(&here, &there));
                (start, others)
            }
            Scene::AnyLinks => {
                for at in [start, self.rng.ms(0, 2_000)] {
                    let links = self.any_links();
                    self.cut(at, links);
                }
                (start, others)
            }
        };
        let end = from + self.rng.ms(2_700, 3_700) + overtime;
        self.leave_active(from, end, deciders);
        end
    }

    fn lose_etcd(&mut self, at: Duration) {
        match self.rng.below(3) {
            0 => self.actions.extend((0..MEMBERS).map(|member| (at, Action::KillEtcd(member)))),
            1 => self.cut(at, between(&members(), &members())),
            _ => self.cut(at, between(&instances(&Vec::from_iter(0..INSTANCES)), &members())),
        }
    }

    fn isolate(&mut self, at: Duration, victims: &[u8], others: &[u8]) {
        self.cut(at, between(&instances(victims), &members()));
        let later = if self.rng.chance(50) { at } else { at + self.rng.ms(0, 2_000) };
        self.cut_some(later, between(&instances(victims), &instances(others)));
        if self.rng.chance(30) {
            let end = later + self.rng.ms(1_000, 3_500);
            self.actions.extend([(later, Action::Pause(victims[0])), (end, Action::Resume(victims[0]))]);
        }
    }

    /// Gives these instances a reason to switch: they lose the active cluster, or get commands.
    fn leave_active(&mut self, from: Duration, end: Duration, deciders: &[u8]) {
        let mut at = from + self.within(RETRY);
        if self.rng.chance(50) {
            return self.cut(at, between(&instances(deciders), &[self.active]));
        }
        while at < end {
            self.actions.push((at, Action::Switch(deciders[0])));
            at += RETRY;
        }
    }

    fn further_fault(&mut self, length: Duration) {
        let (at, lasting) = (self.within(length), self.within(length));
        let (instance, member, links) = (self.number(INSTANCES), self.number(MEMBERS), self.any_links());
        let (fault, end) = match self.rng.below(8) {
            0 | 1 => (Action::Pause(instance), Action::Resume(instance)),
            2 => (Action::Crash(instance), Action::Start(instance)),
            3 => (Action::Terminate(instance), Action::Start(instance)),
            4 => (Action::KillEtcd(member), Action::StartEtcd(member)),
            5 => (Action::Start(NEWCOMER), Action::Switch(NEWCOMER)),
            6 => (Action::Heal(between(&instances(&[instance]), &members())), Action::Switch(instance)),
            _ => (Action::Drop(links.clone()), Action::Heal(links)),
        };
        self.actions.extend([(at, fault), (at + lasting, end)]);
    }

    fn cut(&mut self, at: Duration, links: Vec<Link>) {
        if links.is_empty() {
            return;
        }
        self.actions
            .push((at, if self.rng.chance(35) { Action::Reject(links) } else { Action::Drop(links) }));
    }

    /// Cuts none, all, or single directions.
    fn cut_some(&mut self, at: Duration, mut links: Vec<Link>) {
        let percent = [0, 40, 100][self.rng.below(3)];
        links.retain(|_| self.rng.chance(percent));
        self.cut(at, links);
    }

    fn any_links(&mut self) -> Vec<Link> {
        let percent = 5 + self.rng.below(35);
        between(&self.nodes(), &self.nodes()).into_iter().filter(|_| self.rng.chance(percent)).collect()
    }

    fn nodes(&self) -> Vec<Node> {
        (0..=NEWCOMER)
            .map(Node::Instance)
            .chain(members())
            .chain((0..self.clusters).map(Node::Cluster))
            .collect()
    }

    fn number(&mut self, count: u8) -> u8 {
        u8::try_from(self.rng.below(count.into())).unwrap_or(0)
    }

    fn within(&mut self, time: Duration) -> Duration {
        time / 250 * self.number(250).into()
    }
}

fn instances(numbers: &[u8]) -> Vec<Node> {
    numbers.iter().copied().map(Node::Instance).collect()
}

fn members() -> Vec<Node> {
    (0..MEMBERS).map(Node::Etcd).collect()
}

/// Both directions of each pair that has traffic.
fn between(some: &[Node], others: &[Node]) -> Vec<Link> {
    let pairs =
        some.iter().flat_map(|one| others.iter().flat_map(move |other| [(*one, *other), (*other, *one)]));
    let is_used = |link: &Link| {
        matches!(link, (Node::Instance(_), _) | (_, Node::Instance(_)) | (Node::Etcd(_), Node::Etcd(_)))
    };
    let mut links: Vec<Link> = pairs.filter(|link| link.0 != link.1 && is_used(link)).collect();
    links.sort_unstable();
    links.dedup();
    links
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Instance(number) => write!(f, "i{number}"),
            Self::Etcd(number) => write!(f, "e{number}"),
            Self::Cluster(number) => write!(f, "{}{}", char::from(b'a' + number / 2), 1 + number % 2),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, links) = match self {
            Self::Drop(links) => ("Drop", links),
            Self::Reject(links) => ("Reject", links),
            Self::Heal(links) => ("Heal", links),
            other => return write!(f, "{other:?}"),
        };
        f.write_str(verb)?;
        links.iter().try_for_each(|(from, to)| match links.contains(&(*to, *from)) {
            true if from > to => Ok(()),
            true => write!(f, " {from}-{to}"),
            false => write!(f, " {from}>{to}"),
        })
    }
}
