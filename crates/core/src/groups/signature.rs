//! The fields of an OffsetCommit that name its member.

use pointsman_wire::value::Struct;

/// The member whose commit goes to another chain without its id. If that chain has the member's cluster too, only the member can commit there.
#[derive(Debug, PartialEq, Eq)]
pub struct Signature {
    cluster: Box<str>,
    member: Box<str>,
    instance: Option<Box<str>>,
    generation: i32,
}

impl Signature {
    /// That of the member in a commit, which has joined on this cluster.
    pub(crate) fn new(cluster: &str, commit: &Struct) -> Self {
        Self {
            cluster: cluster.into(),
            member: commit.str("MemberId").into(),
            instance: commit.opt_str("GroupInstanceId").map(Into::into),
            generation: commit.i32("GenerationIdOrMemberEpoch"),
        }
    }

    /// A commit with the member's fields; `None`: it is for another cluster.
    pub(crate) fn sign(&self, cluster: &str, commit: &Struct) -> Option<Struct> {
        let commit = (*self.cluster == *cluster).then(|| commit.clone().with("MemberId", &*self.member))?;
        Some(
            commit
                .with("GroupInstanceId", self.instance.as_deref())
                .with("GenerationIdOrMemberEpoch", self.generation),
        )
    }
}
