//! The order of a producer's sequence numbers.

/// Whether sequence `a` comes before `b`; sequences wrap to 0 after 2³¹−1.
pub(crate) fn precedes(a: i32, b: i32) -> bool {
    let distance = b.wrapping_sub(a) & i32::MAX;
    distance != 0 && distance < 1 << 30
}
