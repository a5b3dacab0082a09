//! `principal_from` and `principal_mapping_rules` of a virtual cluster's `tls`: the principals of client certificates.

use crate::{
    access::auth::principal::{CertificateName, PrincipalRules},
    config::{error::Problems, read::Table},
};

const RULES_REMEDY: &str =
    "write rules as in Kafka's ssl.principal.mapping.rules, e.g. \"RULE:^CN=([^,]+).*$/$1/L, DEFAULT\"";

/// Whether clients need a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// Clients are not asked for a certificate.
    #[default]
    None,
    /// Clients may have a certificate.
    Optional,
    /// Clients must have a certificate.
    Required,
}

/// The rules; `None`: principals do not follow from certificates.
pub(super) fn read_principal(
    table: &Table<'_>,
    client_auth: ClientAuth,
    log_in: bool,
    problems: &mut Problems,
) -> Option<PrincipalRules> {
    for field in
        ["crl_file", "principal_from", "principal_mapping_rules"].iter().filter_map(|key| table.get(key))
    {
        if client_auth == ClientAuth::None {
            let problem = "clients are not asked for a certificate";
            problems.add(
                field.key,
                &field.path,
                problem,
                "write client_ca_file: clients-ca.pem, or remove it",
            );
        } else if log_in && !field.path.ends_with("crl_file") {
            let problem = "with `sasl` the login says who a client is, and not its certificate";
            problems.add(field.key, &field.path, problem, "remove it, or remove `sasl`");
        }
    }
    let mut rules = PrincipalRules::default();
    if let Some(from) = table.get("principal_from").and_then(|f| f.choice(&CertificateName::WORDS, problems))
    {
        rules.from = from;
    }
    if let Some(field) = table.get("principal_mapping_rules")
        && let Some(text) = field.text("mapping rules", RULES_REMEDY, problems)
    {
        match text.parse() {
            Ok(mapping) => rules.mapping = mapping,
            Err(problem) => problems.add(field.node.mark, &field.path, problem, RULES_REMEDY),
        }
    }
    (client_auth != ClientAuth::None && !log_in).then_some(rules)
}
