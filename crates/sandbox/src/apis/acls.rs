//! DescribeAcls, CreateAcls and DeleteAcls, for a dialect that stores ACLs without enforcing them.

use super::{Answer, Call, array};
use pointsman_wire::Struct;

pub(super) const KEYS: [i16; 3] = [29, 30, 31];
/// In each enum of a filter.
const ANY: i64 = 1;
/// The fields of a stored ACL, each with its name in a filter.
const ENUMS: [(&str, &str); 4] = [
    ("ResourceType", "ResourceTypeFilter"),
    ("PatternType", "PatternTypeFilter"),
    ("Operation", "Operation"),
    ("PermissionType", "PermissionType"),
];
const TEXTS: [(&str, &str); 3] =
    [("ResourceName", "ResourceNameFilter"), ("Principal", "PrincipalFilter"), ("Host", "HostFilter")];

pub(super) fn describe(call: &Call<'_>) -> Answer {
    let resource = |acl: &Struct| {
        let rule = part(acl, &["Principal", "Host", "Operation", "PermissionType"]);
        part(acl, &["ResourceType", "ResourceName", "PatternType"]).with("Acls", array([rule]))
    };
    let world = call.shared.lock();
    let found = world.acls.iter().filter(|acl| is_match(call.request, acl));
    Answer::Body(Struct::new().with("Resources", array(found.map(resource))))
}

pub(super) fn create(call: &Call<'_>) -> Answer {
    let mut world = call.shared.lock();
    for creation in call.request.structs("Creations") {
        let fields = ["ResourceType", "ResourceName", "Principal", "Host", "Operation", "PermissionType"];
        let acl = part(creation, &fields).with("PatternType", creation.int("ResourcePatternType"));
        if !world.acls.contains(&acl) {
            world.acls.push(acl);
        }
    }
    Answer::Body(
        Struct::new().with("Results", array(call.request.structs("Creations").map(|_| Struct::new()))),
    )
}

pub(super) fn delete(call: &Call<'_>) -> Answer {
    let mut world = call.shared.lock();
    let results = call.request.structs("Filters").map(|filter| {
        Struct::new().with("MatchingAcls", array(world.acls.extract_if(.., |acl| is_match(filter, acl))))
    });
    Answer::Body(Struct::new().with("FilterResults", array(results)))
}

/// The pattern type `MATCH` finds nothing.
fn is_match(filter: &Struct, acl: &Struct) -> bool {
    ENUMS.iter().all(|(own, wanted)| [ANY, acl.int(own)].contains(&filter.int(wanted)))
        && TEXTS.iter().all(|(own, wanted)| filter.opt_str(wanted).is_none_or(|text| text == acl.str(own)))
}

fn part(whole: &Struct, fields: &[&'static str]) -> Struct {
    fields.iter().fold(Struct::new(), |part, field| part.with(field, whole.get(field).clone()))
}
