//! The content of certificates: names and validity. Nothing here checks the signature.

use super::{
    configs::{cert_file, crl_file},
    x509::{self, Validity},
};
use pointsman_core::{
    access::auth::principal::{CertificateName, PrincipalRules},
    config::{ListenerTls, Passwords},
};
use rustls::pki_types::{CertificateDer, ServerName};
use std::{fmt::Write, path::Path};
use x509_parser::{
    asn1_rs::{Class, Tag, ToDer},
    prelude::{AttributeTypeAndValue, GeneralName, X509Certificate, X509Name},
};

/// Names of attribute types in RFC 2253, by object identifier.
const WORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// When all certificates in a file are valid; `None`: there is none, or the file cannot be read.
pub fn validity_of_chain(file: &Path, passwords: &Passwords) -> Option<Validity> {
    let chain = cert_file(file, passwords).chain().ok()?;
    chain.iter().filter_map(|der| Validity::of_certificate(der)).reduce(Validity::and)
}

/// When all revocation lists in a file are current; `None`: there is none, or the file cannot be read.
pub fn validity_of_lists(file: &Path) -> Option<Validity> {
    let lists = crl_file(file).revocations().ok()?;
    lists.iter().filter_map(|list| Validity::of_list(list)).reduce(Validity::and)
}

/// The hosts whose names are missing in the certificate; none if the file cannot be read.
pub fn unnamed<'a>(tls: &ListenerTls, hosts: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let Ok(chain) = cert_file(&tls.cert_file, &tls.passwords).chain() else { return Vec::new() };
    let has = |name| x509::has_alternative_name(&chain[0], &name) || x509::has_common_name(&chain[0], &name);
    let fits = |host: &str| ServerName::try_from(host.to_owned()).is_ok_and(has);
    hosts.into_iter().filter(|host| !fits(host)).collect()
}

/// The principal of a client with this certificate, without `User:`.
///
/// # Errors
/// No rule matches any of its names.
pub fn principal(certificate: &CertificateDer<'_>, rules: &PrincipalRules) -> Result<String, String> {
    let names = x509::certificate(certificate).map(|read| names(&read, rules.from)).unwrap_or_default();
    names.iter().find_map(|name| rules.mapping.apply(name)).ok_or_else(|| match names.first() {
        // Quoted, because the client chooses the name, although a trusted CA has signed it.
        Some(name) => {
            format!("no rule of `tls.principal_mapping_rules` fits {name:?}, the name of its certificate")
        }
        None => "its certificate has no name of the kind that `tls.principal_from` asks for".into(),
    })
}

fn names(certificate: &X509Certificate<'_>, from: CertificateName) -> Vec<String> {
    if from == CertificateName::Subject {
        return vec![distinguished(certificate.subject())];
    }
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return Vec::new() };
    let text = |name: &GeneralName<'_>| match (from, name) {
        (CertificateName::Email, GeneralName::RFC822Name(text))
        | (CertificateName::Dns, GeneralName::DNSName(text))
        | (CertificateName::Uri, GeneralName::URI(text)) => Some((*text).to_owned()),
        _ => None,
    };
    names.value.general_names.iter().filter_map(text).collect()
}

/// A distinguished name as Java writes it (`X500Principal.getName()`), because rules and ACLs expect that form: RFC
/// 2253, the most specific part first.
fn distinguished(name: &X509Name<'_>) -> String {
    let mut parts: Vec<_> =
        name.iter().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (kind, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let word = WORDS.iter().find(|(known, _)| *known == kind).map(|(_, word)| *word);
    let texts = [
        Tag::PrintableString,
        Tag::Utf8String,
        Tag::Ia5String,
        Tag::TeletexString,
        Tag::GeneralString,
        Tag::BmpString,
    ];
    let is_text = value.class() == Class::Universal && texts.contains(&value.tag());
    match word {
        Some(word) if is_text => format!("{word}={}", escaped(&String::from_utf8_lossy(value.data))),
        _ => {
            let mut text = format!("{}=#", word.unwrap_or(&kind));
            for byte in value.to_der_vec().unwrap_or_default() {
                let _ = write!(text, "{byte:02x}");
            }
            text
        }
    }
}

fn escaped(value: &str) -> String {
    let inner = value.trim_start_matches([' ', '\r']);
    let leading = value.len() - inner.len();
    let trailing = leading + inner.trim_end_matches([' ', '\r']).len();
    let mut out = String::with_capacity(value.len());
    for (at, c) in value.char_indices() {
        match c {
            '\0' => out.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => out.extend(['\\', c]),
            _ if at < leading || at >= trailing => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use x509_parser::prelude::FromDer;

    fn hex(text: &str) -> Vec<u8> {
        let byte = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal");
        (0..text.len()).step_by(2).map(byte).collect()
    }

    /// The expected names are those of Java 17.
    #[test]
    fn names_are_written_as_java_writes_them() {
        let cases = [
            (
                "304a310b300906035504061302555331193017060355040a131053756e204d6963726f73797374656d733111300f060355040b13084a6176\
                 61536f6674310d300b0603550403130444756b65",
                "CN=Duke,OU=JavaSoft,O=Sun Microsystems,C=US",
            ),
            (
                "30819e3111300f060a0992268993f22c64010113013731133011060a0992268993f22c6401191603636f6d31173015060a0992268993f22c\
                 64011916076578616d706c65310d300b060355040913044d61696e310f300d0603550407130646756c746f6e310b3009060355040813024d\
                 44310d300b0603550403130444756b65311f301d06092a864886f70d010901161064756b65406578616d706c652e636f6d",
                "1.2.840.113549.1.9.1=#161064756b65406578616d706c652e636f6d,CN=Duke,ST=MD,L=Fulton,STREET=Main,DC=example,DC=com,\
                 UID=7",
            ),
            (
                "3029310a3008060355040a130178311b30080603550403130161300f060a0992268993f22c640101130162",
                "CN=a+UID=b,O=x",
            ),
            (
                "301b3119301706035504030c1023613d623b633c643e655c6622672b68",
                "CN=\\#a\\=b\\;c\\<d\\>e\\\\f\\\"g\\+h",
            ),
            ("301a3118301606035504030c0f4dc3bc6c6c657220e78cabf09f9880", "CN=Müller 猫😀"),
            ("300f310d300b06035504030c0420206120", "CN=\\ \\ a\\ "),
            ("300c310a300806035504030c0120", "CN=\\ "),
            ("300d310b300906035504030c020d61", "CN=\\\ra"),
            ("300f310d300b06035504031e0400610062", "CN=\\00a\\00b"),
            ("300e310c300a06035504030c0361ff62", "CN=a\u{fffd}b"),
            ("300e310c300a06035504030c03202c20", "CN=\\ \\,\\ "),
            ("300d310b3009060355040303020041", "CN=#03020041"),
            ("300c310a300806035504031a0161", "CN=#1a0161"),
            ("300b3109300706035504031300", "CN="),
        ];
        for (bytes, expected) in cases {
            let bytes = hex(bytes);
            assert_eq!(distinguished(&X509Name::from_der(&bytes).expect(expected).1), expected);
        }
    }
}
