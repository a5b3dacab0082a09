//! Commits of a branch on the cluster where another chain coordinates their group. The branch treats them as commits without a member, and
//! puts the member's [signature](crate::groups::signature) on them last.

use crate::{
    rules::{
        Context, group_offsets,
        round::{Call, Target},
    },
    session::{
        ExchangeId, Session,
        stages::{Request, Verdict, Whole},
    },
};
use pointsman_wire::{ApiKey, value::Struct};

impl Session {
    /// Signs a commit that goes to the active cluster as it is.
    pub(crate) fn sign_commit(&self, request: &mut Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let signed = self.exchange_of(request.id).and_then(|exchange| {
            let (signature, body) = (exchange.signature.as_ref()?, exchange.decode(&request.form.frame)?);
            let signed = signature.sign(&cx.active.cluster.name, &body)?;
            group_offsets::clusters(request.key, || Some(body), cx).is_none().then_some(signed)
        });
        if let Some(signed) = signed {
            self.replace_request(request.id, &mut request.form.frame, &signed);
        }
        Ok(())
    }

    /// The signed body of a call; `None`: it needs no signature.
    pub(crate) fn signed_call(
        &self,
        id: ExchangeId,
        call: &Call,
        cx: Option<&Context<'_>>,
    ) -> Option<Struct> {
        let (Target::Coordinator(cluster, _), ApiKey::OFFSET_COMMIT) = (&call.to, call.key) else {
            return None;
        };
        self.exchange_of(id)?
            .signature
            .as_ref()?
            .sign(&cx?.on_cluster(*cluster)?.active.cluster.name, &call.body)
    }
}
