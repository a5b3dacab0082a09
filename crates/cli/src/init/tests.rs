//! Properties in all their forms, and what they become.

use super::*;
use proptest::prelude::*;

const PLAIN: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";

/// `tls` and `sasl`, and the text of each file.
fn read(bytes: impl AsRef<[u8]>) -> Result<(String, Vec<String>), String> {
    let source = Source {
        file: Path::new("/conf/client.properties"),
        prefix: "p",
        host: "b-1.x.kafka.eu-west-1.amazonaws.com",
    };
    let Access { tls, sasl, files, .. } = Access::new(&Properties::parse(bytes.as_ref())?, &source)?;
    let keys = [("tls", tls), ("sasl", sasl)].map(|(key, of)| of.map(|of| format!("{key}: {of}")));
    Ok((
        Vec::from_iter(keys.into_iter().flatten()).join(", "),
        files.into_iter().map(|file| file.text).collect(),
    ))
}

#[test]
fn each_kind_of_login_becomes_valid_keys_with_references() {
    for (properties, expected, secrets) in [
        ("bootstrap.servers=a:1", "", &[][..]),
        ("security.protocol=ssl\nssl.ca.location=probe", "tls: {}", &[]),
        (
            "security.protocol=SSL\nssl.truststore.location=t.p12\nssl.truststore.password=one\nssl.keystore.location=/k.p12\n\
             ssl.keystore.password=${env:KEY}\nssl.endpoint.identification.algorithm=",
            "tls: { ca_file: /conf/t.p12, ca_password: { file: p-ca-password.secret }, cert_file: /k.p12, key_file: /k.p12, \
             key_password: { env: KEY }, server_name: none }",
            &["one\n"],
        ),
        (
            "security.protocol=SSL\nssl.truststore.certificates=-----BEGIN X----- \\\n AB \\\n CD=\\\n-----END X-----",
            "tls: { ca_file: p-ca.pem }",
            &["-----BEGIN X-----\nAB\nCD=\n-----END X-----\n"],
        ),
        (
            "security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=$ConnectionString\nsasl.password=a\\u=;#",
            "sasl: { mechanism: PLAIN, username: '$ConnectionString', password: { file: p-password.secret } }",
            &["a\\u=;#\n"],
        ),
        (
            "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=https\\://id/t\n\
             sasl.jaas.config=M required clientId='i' clientSecret='s' scope=k extension_logicalCluster='lkc';",
            "tls: {}, sasl: { mechanism: OAUTHBEARER, token_endpoint: { url: 'https://id/t', client_id: i, client_secret: \
             { file: p-client-secret.secret }, scope: k }, extensions: { logicalCluster: lkc } }",
            &["s\n"],
        ),
        (
            "security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\nsasl.jaas.config=M required;",
            "tls: {}, sasl: { mechanism: OAUTHBEARER, aws_msk_iam: { region: eu-west-1 } }",
            &[],
        ),
    ] {
        let (keys, files) = read(properties).expect(properties);

        assert_eq!(keys, expected);
        assert_eq!(files, secrets);
        let file = format!(
            "clusters: {{ a: {{ bootstrap_servers: [a:1], {keys} }} }}\nvirtual_clusters: {{ m: {{ listen: 127.0.0.1:1, chain: [a] }} }}"
        );
        Config::parse_with(&file, "p.yaml", Path::new(""), &|_| Some("x".into())).expect(&file);
    }
}

#[test]
fn a_fault_names_its_cause_and_no_secret() {
    let jaas = |text: &str| format!("{PLAIN}sasl.jaas.config=M required {text}");
    for (properties, cause) in [
        (String::new(), "security.protocol is missing"),
        ("producer.security.protocol=SSL".into(), "prefix"),
        ("security.protocol=\"SSL\"".into(), "without quotes"),
        ("security.protocol=SASL_SSL".into(), "Kerberos"),
        ("a=hunter2\0".into(), "character 0"),
        (jaas("\nusername=\"u\"\npassword=\"hunter2\";"), "backslash"),
        (jaas("username=u password=\"hunter2;"), "not closed"),
        (jaas("username=u password=“hunter2”;"), "typographic"),
        (jaas("username=u password=a;hunter2;"), "after the semicolon"),
        (jaas("username=u password='hunter2\\uZ';"), "hexadecimal"),
        (jaas("username='{{ KEY }}' password=hunter2;"), "placeholder"),
        (jaas("username=u password='${vault:hunter2}';"), "providers"),
    ] {
        let error = read(&properties).expect_err(cause);
        assert!(error.contains(cause) && !error.contains("hunter2"), "{properties}: {error}");
    }
}

#[test]
fn a_refused_client_certificate_names_the_keys_of_the_library() {
    for (text, keys) in [
        ("ssl.truststore.location=t", "`ssl.keystore.location`"),
        ("ssl.ca.location=t", "`ssl.certificate.location` and `ssl.key.location`"),
    ] {
        let origin = origin::Origin::new(Path::new("p"), &Properties::parse(text.as_bytes()).unwrap());
        assert!(origin.reword("received fatal alert: BadCertificate").ends_with(keys), "{text}");
    }
}

#[test]
fn a_folder_of_authorities_becomes_one_file() {
    let folder = pointsman_testkit::process::run_dir().join("authorities");
    let properties = format!("security.protocol=SSL\nssl.ca.location={}", folder.display());
    std::fs::create_dir_all(folder.join("java")).unwrap();
    assert!(read(&properties).is_err_and(|why| why.starts_with("ssl.ca.location")));
    let [a, b] = ["AAAA", "BBBB"]
        .map(|body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n"));
    for (name, text) in
        [("a.pem", &*a), ("1f2e.0", &a), ("b.crt", &b.replace('\n', "\r\n")), ("README", "ours")]
    {
        std::fs::write(folder.join(name), text).unwrap();
    }

    assert_eq!(read(&properties).unwrap().1, [a + &b]);
}

#[test]
fn bytes_that_are_not_utf_8_are_latin_1_as_in_java() {
    let file = [PLAIN.as_bytes(), b"sasl.jaas.config=M required username=u password='gr\xfcn';"].concat();
    assert_eq!(read(file).unwrap().1, ["grün\n"]);
}

proptest! {
    #[test]
    fn a_password_survives_every_way_of_saving_it(
        password in "x[ -~äß€😀]{0,20}",
        separator in "=|:| = | |\t: ",
        gap in " | \\\\\n  | \\\\ \n\t",
        end in "\n|\r\n|\r",
        mark in "\u{feff}?",
        form in 0..4,
    ) {
        let in_jaas = password.replace('\\', "\\\\").replace('"', "\\\"");
        let saved = match form {
            0 => in_jaas.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect(),
            _ => in_jaas.replace('\\', "\\\\"),
        };
        let text = format!("{mark}# a \\\n{PLAIN}\n ! b\n sasl.jaas.config{separator}M required{gap}username='u'{gap}password=\"{saved}\"; ");
        let text = text.replace('\n', &end);
        let bytes = match form {
            2 => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            3 => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            _ => text.into_bytes(),
        };

        prop_assert_eq!(read(bytes).unwrap().1, [format!("{password}\n")]);
    }

    #[test]
    fn no_input_panics_or_shows_the_password(
        noise in proptest::array::uniform2("[\\\\\"';=: \nu0dä“${}]{0,8}"),
        bytes in proptest::collection::vec(any::<u8>(), 0..40),
    ) {
        let [before, after] = noise;
        let text = format!("{PLAIN}sasl.jaas.config=M required username='u' password={before}hunter2{after}");
        for file in [text.as_bytes(), &[text.as_bytes(), &bytes].concat(), &bytes] {
            let shown = read(file).map_or_else(|error| error, |(keys, _)| keys);
            prop_assert!(!shown.contains("hunter2") || shown.contains("env: "), "{}", shown);
        }
    }
}
