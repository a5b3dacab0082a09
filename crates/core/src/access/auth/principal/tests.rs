//! Against what `SslPrincipalMapper` of Apache Kafka 4.3.1 makes of the same rules and names.

use super::*;

fn mapped(rules: &str, name: &str) -> Option<String> {
    rules.parse::<MappingRules>().unwrap_or_else(|e| panic!("{rules}: {e}")).apply(name)
}

#[test]
fn rules_mean_what_they_mean_in_kafka() {
    let duke = "CN=Duke,OU=ServiceUsers,O=Org,C=US";
    let service = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L";
    let cases = [
        ("DEFAULT", duke, duke),
        (&format!("{service}, DEFAULT"), duke, "duke"),
        (&format!("{service}, DEFAULT"), "CN=Duke,OU=Other", "CN=Duke,OU=Other"),
        ("RULE:^CN=([^,]+),OU=([^,]+).*$/$1@$2/U", "CN=duke,OU=sme,DC=x", "DUKE@SME"),
        // Java finds an empty match behind the whole.
        ("RULE:.*/anybody/", "CN=duke", "anybodyanybody"),
        ("RULE:(.*)/<$1>/", "CN=duke", "<CN=duke><>"),
        ("RULE:é*/e/", "éé", "ee"),
        // The whole name must fit, but the first match is replaced wherever it ends.
        ("RULE:(?:a|ab)/-/", "ab", "-b"),
        ("RULE:(?:a|ab)(c|bcd)(d*)/$1-$2/", "abcd", "bcd-"),
        (r"RULE:CN=(\w+)/$12$3/", "CN=duke", "duke2$3"),
        ("RULE:(.)(.)(.)(.)(.)(.)(.)(.)(.)(.)(.)/$11$10$110$0/", "abcdefghijk", "kjk0abcdefghijk"),
        (r"RULE:CN=(.*)/\$1\/$1\\/", "CN=duke", r"$1/duke\"),
        (r"RULE:uri:\/\/([^\/]+)\/(.+)/$2.$1/", "uri://example.com/billing", "billing.example.com"),
        ("RULE:CN=(.*)/$1/U,DEFAULT", "CN=straße", "STRASSE"),
        (" , RULE:CN=a/b/ ,, RULE:CN=c/d/L  , DEFAULT,", "CN=c", "d"),
        (r"RULE:,RULE:,/,RULE:,\//U", ",RULE:,", ",RULE:,/"),
        ("RULE:CN=(.*?)(,.*)?/$1$2/", "CN=a", "a"),
    ];
    for (rules, name, expected) in cases {
        assert_eq!(mapped(rules, name).as_deref(), Some(expected), "{rules} of {name}");
    }
}

#[test]
fn a_name_that_no_rule_fits_or_that_nothing_is_left_of_is_nobodys() {
    assert_eq!(mapped("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L", "CN=Duke,OU=Other"), None);
    assert_eq!(mapped("RULE:x*/-/", "abc"), None, "a part of the name is not enough");
    assert_eq!(mapped("RULE:CN=(.*)//", "CN=a"), None);
}

#[test]
fn what_kafka_refuses_is_refused_with_what_is_wrong() {
    let cases = [
        ("", "expected `DEFAULT` or `RULE:pattern/replacement/`"),
        ("default", "found `default`"),
        ("DEFAULT/L", "expected a comma after a rule, found `/L`"),
        ("DEFAULT DEFAULT", "expected a comma"),
        ("RULE:a/b/LDEFAULT", "expected a comma"),
        ("RULE:a/b", "is not of the form"),
        ("RULE:a(/b/", "the pattern `a(` cannot be used: unclosed group"),
        ("RULE:CN=(?=a).*/b/", "look-around"),
        ("RULE:CN=.*/$1/", "names group 1, and the pattern has none"),
        ("RULE:CN=(.*)/a$/", "a `$` without a group"),
        ("RULE:CN=(.*)/${1}/", "a `$` without a group"),
    ];
    for (rules, expected) in cases {
        let error = rules.parse::<MappingRules>().expect_err(rules);
        assert!(error.contains(expected), "{rules}: {error}");
    }
}
