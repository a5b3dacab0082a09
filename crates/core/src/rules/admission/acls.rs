//! DescribeAcls, CreateAcls and DeleteAcls: answered from the rules of this virtual cluster, which the clusters do not know.

use super::{
    Guard, Ruling,
    echo::{Echo, PLAIN},
};
use crate::{
    access::acl::{
        Change, Entry, Filter,
        Operation::{self, Alter, Describe},
        Pattern, Patterns, Permission, Resource,
    },
    config::acls::fault,
    limits,
    support::{
        error,
        work::{Late, UNFINISHED, Work},
    },
};
use pointsman_wire::value::Struct;
use std::{collections::BTreeSet, sync::Arc};

/// The code for "any" in filters, of all their enums.
const ANY: i64 = 1;
/// The code for patterns that match a name.
const MATCH: i64 = 2;
/// What requests without a pattern mean.
const LITERAL: i64 = 3;

const READ_ONLY: &str = "ACLs are read-only here: they are in a file of Pointsman (authorization.acls_file)";
const TOO_MANY_FILTERS: &str = "too many filters or matches in one request: send this filter in another one";

const CREATED: Echo = Echo { asked: "Creations", answered: "Results", ..PLAIN };
const DELETED: Echo = Echo { asked: "Filters", answered: "FilterResults", ..PLAIN };

/// A refusal with its reason.
type Fault = (i16, String);

/// DescribeAcls.
pub(super) fn describe(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may_with_cluster(Describe) {
        return Ruling::refused(error::CLUSTER_AUTHORIZATION_FAILED);
    }
    let filter = match filter(request) {
        Ok(filter) => filter,
        Err(fault) => return Ruling::Answer(answered(Struct::new(), Some(&fault))),
    };
    let acls = guard.acls.load();
    Ruling::Work(Work::new(move |_| described(&acls.entries, &filter)))
}

fn described(entries: &BTreeSet<Entry>, filter: &Filter) -> Struct {
    let matching: Vec<&Entry> = entries.iter().filter(|entry| filter.matches(entry)).collect();
    let resources =
        matching.chunk_by(|a, b| (a.resource, a.pattern, &a.name) == (b.resource, b.pattern, &b.name));
    let resource = |entries: &[&Entry]| {
        let acls: Vec<Struct> = entries.iter().map(|entry| with_rule(Struct::new(), entry)).collect();
        let pattern = entries.first().map(|entry| pattern(entry)).unwrap_or_default();
        pattern.with("Acls", acls)
    };
    Struct::new().with("Resources", resources.map(resource).collect::<Vec<_>>())
}

/// CreateAcls.
pub(super) fn create(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may_with_cluster(Alter) {
        return CREATED.refuse_all(request, error::CLUSTER_AUTHORIZATION_FAILED);
    }
    let wanted: Vec<_> = request.structs(CREATED.asked).map(entry).collect();
    if !guard.acls.is_writable() {
        return Ruling::Answer(created(&wanted, Err(&read_only())));
    }
    change(guard, |late| Creation { wanted, late })
}

/// DeleteAcls.
pub(super) fn delete(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may_with_cluster(Alter) {
        return DELETED.refuse_all(request, error::CLUSTER_AUTHORIZATION_FAILED);
    }
    let filters: Vec<_> = request.structs(DELETED.asked).map(filter).collect();
    if !guard.acls.is_writable() {
        return Ruling::Answer(deleted(&filters, &[], Err(&read_only())));
    }
    change(guard, |late| Deletion { filters, deleted: Vec::new(), late })
}

fn read_only() -> Fault {
    (error::POLICY_VIOLATION, READ_ONLY.into())
}

/// For a change that was dropped without a result.
fn unfinished() -> Fault {
    (error::UNKNOWN_SERVER_ERROR, UNFINISHED.into())
}

/// Has a change stored, and lets the client wait for that.
fn change<C: Change + 'static>(guard: &Guard, change: impl FnOnce(Arc<Late>) -> C) -> Ruling {
    let late = Arc::<Late>::default();
    guard.acls.change(Box::new(change(late.clone())), guard.client().clone());
    Ruling::Later(late)
}

struct Creation {
    wanted: Vec<Result<Entry, Fault>>,
    late: Arc<Late>,
}

impl Change for Creation {
    fn make(&mut self, entries: &mut BTreeSet<Entry>) {
        entries.extend(self.wanted.iter().flatten().cloned());
    }

    fn done(self: Box<Self>, stored: Result<(), String>) {
        let fault = stored.map_err(|why| (error::UNKNOWN_SERVER_ERROR, why));
        self.late.give(created(&self.wanted, fault.as_ref().copied()));
    }
}

impl Drop for Creation {
    fn drop(&mut self) {
        self.late.give_first(|| created(&self.wanted, Err(&unfinished())));
    }
}

fn created(wanted: &[Result<Entry, Fault>], stored: Result<(), &Fault>) -> Struct {
    let result =
        |wanted: &Result<Entry, Fault>| answered(Struct::new(), wanted.as_ref().err().or(stored.err()));
    Struct::new().with(CREATED.answered, wanted.iter().map(result).collect::<Vec<_>>())
}

struct Deletion {
    filters: Vec<Result<Filter, Fault>>,
    /// What each filter has matched.
    deleted: Vec<Vec<Entry>>,
    late: Arc<Late>,
}

impl Change for Deletion {
    fn make(&mut self, entries: &mut BTreeSet<Entry>) {
        let (mut compared, mut matched) = (0, 0);
        let matching = |wanted: &mut Result<Filter, Fault>| {
            compared += entries.len();
            // Each filter lists its matches, also if another filter has the same.
            if compared > limits::ACL_COMPARISONS || matched > limits::ACLS {
                *wanted = Err((error::INVALID_REQUEST, TOO_MANY_FILTERS.into()));
            }
            let Ok(filter) = wanted else { return Vec::new() };
            let found: Vec<Entry> = entries.iter().filter(|entry| filter.matches(entry)).cloned().collect();
            matched += found.len();
            found
        };
        self.deleted = self.filters.iter_mut().map(matching).collect();
        for entry in self.deleted.iter().flatten() {
            entries.remove(entry);
        }
    }

    fn done(self: Box<Self>, stored: Result<(), String>) {
        let fault = stored.map_err(|why| (error::UNKNOWN_SERVER_ERROR, why));
        self.late.give(deleted(&self.filters, &self.deleted, fault.as_ref().copied()));
    }
}

impl Drop for Deletion {
    fn drop(&mut self) {
        self.late.give_first(|| deleted(&self.filters, &self.deleted, Err(&unfinished())));
    }
}

fn deleted(filters: &[Result<Filter, Fault>], matching: &[Vec<Entry>], stored: Result<(), &Fault>) -> Struct {
    let result = |(number, filter): (usize, &Result<Filter, Fault>)| {
        if let Some(fault) = filter.as_ref().err().or(stored.err()) {
            return answered(Struct::new(), Some(fault));
        }
        let matching =
            matching.get(number).into_iter().flatten().map(|entry| with_rule(pattern(entry), entry));
        Struct::new().with("MatchingAcls", matching.collect::<Vec<_>>())
    };
    Struct::new().with(DELETED.answered, filters.iter().enumerate().map(result).collect::<Vec<_>>())
}

fn answered(answer: Struct, fault: Option<&Fault>) -> Struct {
    match fault {
        Some((code, why)) => answer.with("ErrorCode", *code).with("ErrorMessage", why.as_str()),
        None => answer,
    }
}

fn pattern(entry: &Entry) -> Struct {
    Struct::new()
        .with("ResourceType", entry.resource.code())
        .with("ResourceName", &*entry.name)
        .with("PatternType", entry.pattern.code())
}

fn with_rule(answered: Struct, entry: &Entry) -> Struct {
    answered
        .with("Principal", &*entry.principal)
        .with("Host", &*entry.host)
        .with("Operation", entry.operation.code())
        .with("PermissionType", entry.permission.code())
}

/// A rule of CreateAcls.
fn entry(wanted: &Struct) -> Result<Entry, Fault> {
    let invalid = |what: &str| (error::INVALID_REQUEST, format!("invalid {what}"));
    let code = |field: &str| i8::try_from(wanted.int(field)).unwrap_or(0);
    let pattern = if wanted.has("ResourcePatternType") { code("ResourcePatternType") } else { 3 };
    let entry = Entry {
        resource: Resource::coded(code("ResourceType")).ok_or_else(|| invalid("resource type"))?,
        pattern: Pattern::coded(pattern).ok_or_else(|| invalid("pattern type"))?,
        name: wanted.str("ResourceName").into(),
        principal: wanted.str("Principal").into(),
        host: wanted.str("Host").into(),
        operation: Operation::coded(code("Operation")).ok_or_else(|| invalid("operation"))?,
        permission: Permission::coded(code("PermissionType")).ok_or_else(|| invalid("permission type"))?,
    };
    if let Some(fault) = fault(&entry) {
        return Err((error::INVALID_REQUEST, fault.into()));
    }
    Ok(entry)
}

/// The filter of DescribeAcls, or one of DeleteAcls.
fn filter(wanted: &Struct) -> Result<Filter, Fault> {
    let pattern = if wanted.has("PatternTypeFilter") { wanted.int("PatternTypeFilter") } else { LITERAL };
    let text = |field: &str| wanted.opt_str(field).map(str::to_owned);
    Ok(Filter {
        resource: any_or(wanted.int("ResourceTypeFilter"), Resource::coded)?,
        patterns: match pattern {
            ANY => Patterns::Any,
            MATCH => Patterns::Matching,
            other => any_or(other, Pattern::coded)?.map_or(Patterns::Any, Patterns::One),
        },
        name: text("ResourceNameFilter"),
        principal: text("PrincipalFilter"),
        host: text("HostFilter"),
        operation: any_or(wanted.int("Operation"), Operation::coded)?,
        permission: any_or(wanted.int("PermissionType"), Permission::coded)?,
    })
}

fn any_or<T>(code: i64, coded: impl Fn(i8) -> Option<T>) -> Result<Option<T>, Fault> {
    if code == ANY {
        return Ok(None);
    }
    let known = i8::try_from(code).ok().and_then(coded);
    known.map(Some).ok_or_else(|| (error::INVALID_REQUEST, format!("unknown code {code} in a filter")))
}
