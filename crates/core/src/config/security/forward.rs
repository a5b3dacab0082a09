//! `virtual_clusters.NAME.sasl: forward`: the cluster checks the logins of clients.

use crate::{
    access::auth::Mechanism,
    config::{
        error::Problems,
        read::{Field, Table},
        refusals::FORWARDED_PROOF,
        yaml::Value,
    },
};

/// Keys that make no sense if the cluster checks logins.
const OWN: [&str; 4] = ["users_file", "user_admins", "oauthbearer", "max_reauth"];

/// Whether logins are forwarded.
pub(super) fn is_wanted(sasl: Option<&Field<'_>>) -> bool {
    match sasl.map(|field| &field.node.value) {
        Some(Value::Scalar { text, .. }) => text == "forward",
        Some(Value::Mapping(entries)) => {
            entries.iter().any(|(key, value)| key.text == "forward" && value.boolean() == Some(true))
        }
        _ => false,
    }
}

/// The mechanisms of `sasl: forward`, without a mapping.
pub(super) fn all_mechanisms() -> Vec<Mechanism> {
    vec![Mechanism::Plain, Mechanism::OAuthBearer]
}

/// The mechanisms of `sasl: { mechanisms: […], forward: true }`.
pub(super) fn read(table: &Table<'_>, problems: &mut Problems) -> Option<Vec<Mechanism>> {
    for field in OWN.iter().filter_map(|key| table.get(key)) {
        let problem = "this key cannot be combined with `forward`: the cluster judges logins";
        problems.add(field.key, &field.path, problem, "remove it, or remove `forward`");
    }
    let Some(field) = table.get("mechanisms") else { return Some(all_mechanisms()) };
    let remedy = "write mechanisms: [PLAIN, OAUTHBEARER]";
    let mut mechanisms = Vec::new();
    for element in field.list("a list of mechanisms", remedy, problems) {
        let name = element.text("a mechanism", remedy, problems)?;
        match Mechanism::named(name) {
            Some(mechanism @ (Mechanism::Plain | Mechanism::OAuthBearer)) => mechanisms.push(mechanism),
            Some(_) => refuse(&element, problems),
            None if name == "GSSAPI" => refuse(&element, problems),
            None => element.expected("PLAIN or OAUTHBEARER", remedy, problems),
        }
    }
    Some(mechanisms)
}

fn refuse(field: &Field<'_>, problems: &mut Problems) {
    problems.add(field.node.mark, &field.path, FORWARDED_PROOF.problem(), FORWARDED_PROOF.remedy);
}
