//! A breadth-first search through all states of a model, for tests. It uses only `std`, so that integration tests can include the file.

use std::{collections::BTreeMap, fmt::Debug};

/// What can happen in one state.
pub(crate) struct Next<S, E> {
    /// Steps alone have to lead from every state to such a one.
    pub(crate) is_goal: bool,
    pub(crate) steps: Vec<(E, S)>,
    /// Events that nobody may rely on.
    pub(crate) faults: Vec<(E, S)>,
}

struct Node<S, E> {
    state: S,
    /// The last event of a shortest way here, and the node before it.
    origin: Option<(E, usize)>,
    /// The nodes from which a step leads here.
    before: Vec<usize>,
}

/// Visits each state once, and returns their number. The model has to be finite.
///
/// # Errors
/// `next` has found a broken rule, or no goal can be reached from some state. The text has a shortest way there.
pub(crate) fn explore<S: Clone + Ord + Debug, E: Debug>(
    first: S,
    mut next: impl FnMut(&S) -> Result<Next<S, E>, String>,
) -> Result<usize, String> {
    let mut known = BTreeMap::from([(first.clone(), 0)]);
    let mut nodes = vec![Node { state: first, origin: None, before: Vec::new() }];
    let (mut goals, mut at) = (Vec::new(), 0);
    while at < nodes.len() {
        let Next { is_goal, steps, faults } =
            next(&nodes[at].state).map_err(|why| trace(&nodes, at, &why))?;
        goals.extend(is_goal.then_some(at));
        let step_count = steps.len();
        for (index, (event, state)) in steps.into_iter().chain(faults).enumerate() {
            let to = *known.entry(state).or_insert_with_key(|state| {
                nodes.push(Node { state: state.clone(), origin: Some((event, at)), before: Vec::new() });
                nodes.len() - 1
            });
            nodes[to].before.extend((index < step_count).then_some(at));
        }
        at += 1;
    }
    match first_stuck(&nodes, goals) {
        Some(at) => Err(trace(&nodes, at, "no steps lead to a goal")),
        None => Ok(nodes.len()),
    }
}

/// Follows the steps backwards from the goals, and returns the first node that they miss.
fn first_stuck<S, E>(nodes: &[Node<S, E>], mut open: Vec<usize>) -> Option<usize> {
    let mut is_stuck = vec![true; nodes.len()];
    while let Some(at) = open.pop() {
        if std::mem::take(&mut is_stuck[at]) {
            open.extend(&nodes[at].before);
        }
    }
    is_stuck.iter().position(|is_stuck| *is_stuck)
}

fn trace<S: Debug, E: Debug>(nodes: &[Node<S, E>], at: usize, why: &str) -> String {
    let origins = std::iter::successors(nodes[at].origin.as_ref(), |(_, from)| nodes[*from].origin.as_ref());
    let mut events = Vec::from_iter(origins.map(|(event, _)| event));
    events.reverse();
    format!("{why}\nafter {events:?}\nin {:?}", nodes[at].state)
}
