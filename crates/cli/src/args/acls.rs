//! The words of `pointsman acls`.

use super::Command;
use lexopt::prelude::*;
use pointsman_core::acl::{CLUSTER, Operation, Resource};
use std::{net::IpAddr, path::PathBuf};

/// What is to become of a file with ACLs, or to be known of it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AclsArgs {
    /// ACLs of a cluster are added.
    Import {
        /// The output of `kafka-acls.sh --list`; `None`: standard input.
        listing: Option<PathBuf>,
        /// Where they are added; `None`: they are printed.
        file: Option<PathBuf>,
    },
    /// Those that are about this, or all.
    List(PathBuf, About),
    /// Whether the file is sound, or whether somebody may do something.
    Check(PathBuf, About),
}

/// The principal, operation and resource, as far as the arguments give them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct About {
    pub(crate) principal: Option<String>,
    pub(crate) host: Option<IpAddr>,
    pub(crate) operation: Option<Operation>,
    pub(crate) resource: Option<(Resource, String)>,
}

pub(super) fn parse(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let (mut words, mut file, mut about) = (Vec::new(), None, About::default());
    while let Some(arg) = parser.next()? {
        let resource = match &arg {
            Long("topic") => Some(Resource::Topic),
            Long("group") => Some(Resource::Group),
            Long("transactional-id") => Some(Resource::TransactionalId),
            Long("cluster") => Some(Resource::Cluster),
            _ => None,
        };
        if let Some(resource) = resource {
            let one = resource == Resource::Cluster;
            let name = if one { CLUSTER.to_owned() } else { parser.value()?.string()? };
            if about.resource.replace((resource, name)).is_some() {
                return Err("expected one resource, found two".into());
            }
            continue;
        }
        match arg {
            Short('f') | Long("file") => file = Some(parser.value()?.into()),
            Long("principal") => about.principal = Some(parser.value()?.string()?),
            Long("host") => about.host = Some(parser.value()?.parse()?),
            Long("operation") => about.operation = Some(operation(&parser.value()?.string()?)?),
            Short('h') | Long("help") => return Ok(Command::Help(HELP_ACLS)),
            Value(word) => words.push(word),
            other => return Err(other.unexpected()),
        }
    }
    action(words, file, about).map(Command::Acls)
}

fn operation(word: &str) -> Result<Operation, lexopt::Error> {
    let known = || Operation::ALL.iter().map(|o| o.word()).collect::<Vec<_>>().join(", ");
    Operation::named(word).ok_or_else(|| format!("expected one of {}, found `{word}`", known()).into())
}

fn action(
    words: Vec<std::ffi::OsString>,
    file: Option<PathBuf>,
    about: About,
) -> Result<AclsArgs, lexopt::Error> {
    const EXPECTED: &str = "expected `import [LISTING]`, `list` or `check`";
    let mut words = words.into_iter();
    let (action, listing) = (words.next(), words.next().map(PathBuf::from));
    if words.next().is_some() {
        return Err(EXPECTED.into());
    }
    let required = |file: Option<PathBuf>| file.ok_or("missing option '-f FILE'");
    match (action.as_ref().and_then(|word| word.to_str()), listing) {
        (Some("import"), _) if about != About::default() => {
            Err("'import' takes every ACL of a listing".into())
        }
        (Some("import"), listing) => Ok(AclsArgs::Import { listing, file }),
        (Some("list"), None) => Ok(AclsArgs::List(required(file)?, about)),
        (Some("check"), None) => {
            let asked = about.principal.is_some() && about.operation.is_some() && about.resource.is_some();
            if !asked && about != About::default() {
                return Err(
                    "expected '--principal', '--operation' and a resource such as '--topic NAME'".into()
                );
            }
            Ok(AclsArgs::Check(required(file)?, about))
        }
        _ => Err(EXPECTED.into()),
    }
}

pub(super) const HELP_ACLS: &str = "\
Import, list and check the ACLs of clients (`authorization.acls_file` of a virtual cluster). A
running Pointsman uses the changed file within a second.

Usage: pointsman acls import [LISTING] [-f FILE]
       pointsman acls list -f FILE [--principal NAME] [--operation NAME] [--topic NAME]
       pointsman acls check -f FILE [--principal NAME --operation NAME --topic NAME]

`import` reads the output of `kafka-acls.sh --list`, from a file or from standard input.
`list` prints the ACLs that match all options.
`check` finds faults of the file. With a principal, an operation and a resource it tells whether
that is allowed, and by which ACLs.

Options:
  -f, --file FILE              The file with ACLs. Without it `import` prints the ACLs
      --principal NAME         The client, e.g. User:billing
      --operation NAME         The operation, e.g. READ, WRITE or DESCRIBE
      --topic NAME             The resource: a topic
      --group NAME             The resource: a group
      --transactional-id NAME  The resource: a transactional id
      --cluster                The resource: the cluster as a whole
      --host ADDRESS           The client's IP address [default: 127.0.0.1]
  -h, --help                   Print this help

Exit codes: 0 done, or allowed; 1 faults, or denied; 2 wrong usage.
";

#[cfg(test)]
mod tests {
    use super::*;

    fn of(line: &str) -> Result<AclsArgs, String> {
        match super::super::parse(line.split(' ').map(Into::into)).map_err(|e| e.to_string())? {
            Command::Acls(args) => Ok(args),
            other => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn each_action_has_its_words() {
        let import = |listing: Option<&str>, file: Option<&str>| {
            Ok(AclsArgs::Import { listing: listing.map(Into::into), file: file.map(Into::into) })
        };
        assert_eq!(of("acls import"), import(None, None));
        assert_eq!(
            of("acls import listing.txt -f acls.yaml"),
            import(Some("listing.txt"), Some("acls.yaml"))
        );
        assert_eq!(of("acls list -f a"), Ok(AclsArgs::List("a".into(), About::default())));
        let about = About {
            principal: Some("User:billing".into()),
            host: Some([10, 0, 0, 7].into()),
            operation: Some(Operation::DescribeConfigs),
            resource: Some((Resource::Cluster, CLUSTER.into())),
        };
        let line =
            "acls check -f a --principal User:billing --operation DescribeConfigs --cluster --host 10.0.0.7";
        assert_eq!(of(line), Ok(AclsArgs::Check("a".into(), about)));
        for bad in [
            "acls",
            "acls list",
            "acls list x -f a",
            "acls import a b",
            "acls import --topic t",
            "acls check -f a --topic t",
            "acls check -f a --principal User:a --operation FETCH --topic t",
            "acls list -f a --topic t --group g",
            "acls check -f a --host example.com",
        ] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }
}
