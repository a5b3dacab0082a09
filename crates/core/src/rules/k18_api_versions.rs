//! ApiVersions: answered here, with what Pointsman and every cluster of the chain can do.

use super::{Fail, Route, Rule};
use crate::{cluster::api_versions::ApiVersions, support::error};
use pointsman_wire::{ApiKey, value::Struct};
use std::sync::Arc;

pub(super) const RULE: Rule = Rule::new(18, Route::Local, Fail::Close);

/// The first version whose readers can take a feature that begins at 0.
const FEATURES_FROM_0: i16 = 4;

/// The response to a client that expects another cluster at this address (KIP-1242). Any slot serves any request, so the node id does not
/// matter.
pub(crate) fn misrouted(request: &Struct, cluster_id: &str) -> Option<Struct> {
    (request.opt_str("ClusterId")? != cluster_id)
        .then(|| Struct::new().with("ErrorCode", error::REBOOTSTRAP_REQUIRED))
}

/// The response for an offer, to a request of that version.
pub(crate) fn response(api_versions: &ApiVersions, version: i16) -> Struct {
    // Java clients up to 3.7 end the connection over a least version of 0, so brokers leave such features out (KAFKA-17492).
    let readable = |(_, (min, _)): &(&Arc<str>, &(i16, i16))| *min > 0 || version >= FEATURES_FROM_0;
    let supported = api_versions.supported.iter().filter(readable).map(|(name, (min, max))| {
        Struct::new().with("Name", &**name).with("MinVersion", *min).with("MaxVersion", *max)
    });
    let finalized = api_versions.finalized.iter().map(|(name, (min, max))| {
        Struct::new().with("Name", &**name).with("MinVersionLevel", *min).with("MaxVersionLevel", *max)
    });
    Struct::new()
        .with("ErrorCode", 0)
        .with("ApiKeys", api_versions.apis.iter().map(api).collect::<Vec<_>>())
        .with("SupportedFeatures", supported.collect::<Vec<_>>())
        .with("FinalizedFeatures", finalized.collect::<Vec<_>>())
        .with("FinalizedFeaturesEpoch", i64::try_from(api_versions.finalized_epoch).unwrap_or(i64::MAX))
}

/// The response, in version 0, to a request that is too new. Like Kafka's it lists only ApiVersions (KIP-511). franz-go would accept a full
/// list and not ask again, so its connection would never name its library.
pub(crate) fn unsupported(api_versions: &ApiVersions) -> Struct {
    let own = api_versions.apis.get_key_value(&ApiKey::API_VERSIONS.0);
    Struct::new()
        .with("ErrorCode", error::UNSUPPORTED_VERSION)
        .with("ApiKeys", own.into_iter().map(api).collect::<Vec<_>>())
}

fn api((key, (min, max)): (&i16, &(i16, i16))) -> Struct {
    Struct::new().with("ApiKey", *key).with("MinVersion", advertised_min(*key, *min)).with("MaxVersion", *max)
}

/// librdkafka detects features by version 0 of an API, although it sends a later one. Without Produce 0 it takes a broker as too old for message
/// format 2 (KAFKA-18659), and without SaslHandshake 0 its release 2.0.2 does not log in. Requests in these versions are refused.
fn advertised_min(key: i16, min: i16) -> i16 {
    if matches!(ApiKey(key), ApiKey::PRODUCE | ApiKey::SASL_HANDSHAKE) { 0 } else { min }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_0_is_advertised_where_librdkafka_detects_a_feature_by_it() {
        let offered = ApiVersions { apis: [(0, (3, 9)), (1, (4, 12))].into(), ..ApiVersions::default() };

        let answer = response(&offered.with_logins(), 3);

        let lowest = answer.structs("ApiKeys").map(|api| (api.i16("ApiKey"), api.i16("MinVersion")));
        assert_eq!(lowest.collect::<Vec<_>>(), [(0, 0), (1, 4), (17, 0), (36, 0)]);
    }
}
