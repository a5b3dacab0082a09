//! The list of users: those of the admin API, and those that Kafka clients log in as. It never has a credential.

use super::query::{Query, Source};
use pointsman_core::access::{
    acl::USER,
    auth::admins::{Admin, Admins},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// One page of users.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Users")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    users: Vec<User>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(inline)]
struct User {
    /// `None`: a user of the admin API.
    virtual_cluster: Option<Arc<str>>,
    name: String,
    #[schemars(extend("enum" = ["viewer", "operator", "client", "super_user"]))]
    role: &'static str,
    /// The kinds that it has: `password`, `token`, or SCRAM mechanisms.
    credentials: Vec<&'static str>,
}

pub(crate) fn list(admins: Option<&Admins>, sources: &[Source<'_>], query: &Query) -> Page {
    let admins = admins.filter(|_| query.virtual_cluster.is_none());
    let mut rows: Vec<User> = admins.into_iter().flat_map(|all| &all.0).map(admin).collect();
    for (of, _) in sources {
        let Some(realm) = &of.realm else { continue };
        let acls = of.acls.as_ref().map(|cell| cell.load()).unwrap_or_default();
        rows.extend(realm.load().users.0.iter().map(|(name, user)| User {
            virtual_cluster: Some(of.name.clone()),
            name: name.clone(),
            role: if acls.super_users.contains(&format!("{USER}{name}")) { "super_user" } else { "client" },
            credentials: user.credentials().map(|credential| credential.hash().mechanism().name()).collect(),
        }));
    }
    rows.retain(|user| query.finds(&user.name));
    Page { total: rows.len(), users: query.page(rows, User::cmp, User::clone) }
}

fn admin((name, admin): (&String, &Admin)) -> User {
    let kinds = [admin.password.as_ref().map(|_| "password"), admin.token.as_ref().map(|_| "token")];
    let credentials = kinds.into_iter().flatten().collect();
    User { virtual_cluster: None, name: name.clone(), role: admin.role.word(), credentials }
}
