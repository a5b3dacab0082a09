//! Drawn scenes. Any link can fail, and the shapes that real networks have are likelier.

use super::{Change, Cut, Failure, Node, Nodes, Scene, Site, links::SLOWEST_WORKING};
use crate::rng::Rng;
use std::time::Duration;

/// Draws one or two rounds of cuts, and their end. It lasts for up to 100 s, less than a producer's `delivery.timeout.ms`.
pub fn draw(rng: &mut Rng) -> Scene {
    let mut scene = Scene::new();
    if rng.chance(30) {
        scene.extend(draw_round(rng, 1_000, 25_000));
        if rng.chance(40) {
            scene.push((Change::Heal, rng.ms(500, 6_000)));
        }
    }
    // Most last until the promises for stable links can be judged.
    let (shortest, longest) = if rng.chance(80) { (30_000, 40_000) } else { (2_000, 20_000) };
    scene.extend(draw_round(rng, shortest, longest));
    if rng.chance(20) {
        scene.push((Change::Destroy, rng.ms(5_000, 30_000)));
    }
    scene.push((Change::Heal, rng.ms(30_000, 35_000)));
    scene
}

/// Cuts that come together, and last for a time between two numbers of milliseconds.
fn draw_round(rng: &mut Rng, shortest: usize, longest: usize) -> Scene {
    let (failure, is_one_way) = (draw_failure(rng), rng.chance(35));
    let cut = |(from, to)| (Change::Cut(Cut { from, to, is_one_way, failure }), Duration::ZERO);
    let mut sides = draw_sides(rng);
    if rng.chance(50) {
        sides.iter_mut().for_each(|(from, to)| std::mem::swap(from, to));
    }
    let mut round = Scene::from_iter(sides.into_iter().map(cut));
    if let Some((_, pause)) = round.last_mut() {
        *pause = rng.ms(shortest, longest);
    }
    round
}

fn draw_failure(rng: &mut Rng) -> Failure {
    match rng.below(20) {
        0..13 => Failure::Silence,
        13..17 => Failure::Reset,
        17 => Failure::Delay(SLOWEST_WORKING),
        _ => Failure::Delay(rng.ms(300, 8_000)),
    }
}

fn draw_sides(rng: &mut Rng) -> Vec<(Nodes, Nodes)> {
    let site = Site::ALL[rng.below(Site::ALL.len())];
    let next = Site::ALL[(usize::from(site.number()) + 1) % Site::ALL.len()];
    let [active, standby] = [Site::A, Site::B].map(|site| Nodes::of(&[Node::Cluster(site)]));
    let all = Nodes::of(&[]).others();
    let instance = Nodes::of(&[Node::Instance(site)]);
    let cluster = if rng.chance(60) { active } else { standby };
    match rng.below(24) {
        0..3 => vec![(Nodes::site(Site::A), Nodes::site(Site::A).others())],
        3 | 4 => vec![(Nodes::site(site), Nodes::site(site).others())],
        5 => vec![(Nodes::site(site), Nodes::site(next))],
        6..9 => vec![(Nodes::INSTANCES, cluster)],
        9..13 => vec![(some_of(Nodes::INSTANCES, rng), cluster)],
        13..17 => vec![(some_of(Nodes::INSTANCES, rng), active), (instance, standby)],
        17 => vec![(some_of(Nodes::INSTANCES, rng), active), (some_of(Nodes::INSTANCES, rng), standby)],
        18 | 19 => vec![(instance, some_of(Nodes::INSTANCES, rng))],
        20 => vec![(some_of(Nodes::INSTANCES, rng), some_of(Nodes::ETCD, rng))],
        21 => vec![(Nodes::ETCD, some_of(Nodes::ETCD, rng))],
        22 => vec![(Nodes::of(&[Node::Clients(site)]), some_of(Nodes::INSTANCES, rng))],
        _ => vec![(some_of(all, rng), some_of(all, rng))],
    }
}

/// At least one.
fn some_of(nodes: Nodes, rng: &mut Rng) -> Nodes {
    loop {
        let chosen: Nodes = nodes.iter().filter(|_| rng.chance(50)).collect();
        if chosen.iter().next().is_some() {
            return chosen;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sites::Links;
    use std::{collections::BTreeSet, mem::discriminant};

    #[test]
    fn each_direction_of_each_link_fails_in_each_way_and_each_scene_heals() {
        let (mut rng, mut seen) = (Rng::new(1), BTreeSet::new());
        let ways =
            [Failure::Silence, Failure::Reset, Failure::Delay(Duration::ZERO)].map(|way| discriminant(&way));

        for scene in (0..2_000).map(|_| draw(&mut rng)) {
            assert_eq!(scene.last().map(|(change, _)| *change), Some(Change::Heal));
            let mut links = Links::default();
            for (change, _) in scene {
                if let Change::Cut(cut) = change {
                    links.cut(cut);
                }
            }
            let way = |failure| ways.iter().position(|way| *way == discriminant(&failure));
            seen.extend(links.failures().map(|(from, to, failure)| (from, to, way(failure))));
        }

        let directions = Node::all().flat_map(|from| Node::all().filter(move |to| from.talks_to(*to)));
        assert_eq!(seen.len(), directions.count() * ways.len());
    }
}
