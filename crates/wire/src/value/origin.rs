//! Where in the schema a decoded structure comes from, so that tests notice a read of a field that it cannot have.
//!
//! Such a read gives a default: `ErrorCode` on a structure without one reads as success. Only builds with debug assertions have this
//! module. They append each such read to the file that [`REPORT`] names, and the gate fails for it. A panic would not do: a test can pass
//! although a task or a child process has ended. This is the only file that the crate touches.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::panic::Location;
use std::sync::{LazyLock, Mutex, PoisonError};

use crate::schema::{Field, Message};
use crate::tables;

/// The variable that names the file. A line is `file:line field structure`.
const REPORT: &str = "POINTSMAN_UNKNOWN_FIELDS";

static PATH: LazyLock<Option<OsString>> = LazyLock::new(|| std::env::var_os(REPORT));
/// The lines that this process has written.
static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// A structure of the schema, in all its versions. It is small enough to leave a value at its size.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    key: i16,
    is_request: bool,
    /// The id of the field that holds it; `None`: the root.
    parent: Option<u16>,
}

impl Origin {
    pub(super) fn new(message: &Message, parent: Option<&Field>) -> Self {
        Self { key: message.key, is_request: message.is_request(), parent: parent.map(|field| field.id) }
    }

    /// Whether some version has this field.
    pub(super) fn has(self, name: &str) -> bool {
        let fields = |message: &&'static Message| match self.parent {
            Some(id) => find(message.fields, id).map_or(&[][..], |parent| parent.ty.fields()),
            None => message.fields,
        };
        self.definitions().iter().flat_map(fields).any(|field| field.name == name)
    }

    /// Reports the caller, unless some version has this field.
    #[track_caller]
    pub(super) fn check(self, name: &str) {
        let Some(path) = PATH.as_ref().filter(|_| !self.has(name)) else { return };
        let caller = Location::caller();
        let line = format!("{}:{} {name} {}\n", caller.file(), caller.line(), self.name());
        if REPORTED.lock().unwrap_or_else(PoisonError::into_inner).insert(line.clone()) {
            let file = OpenOptions::new().create(true).append(true).open(path);
            if file.and_then(|mut file| file.write_all(line.as_bytes())).is_err() {
                eprint!("{REPORT}: {line}");
            }
        }
    }

    fn definitions(self) -> &'static [&'static Message] {
        tables::api(self.key).map_or(&[], |api| if self.is_request { api.requests } else { api.responses })
    }

    /// Such as `FetchResponse` or `FetchResponse.Partitions`.
    fn name(self) -> String {
        let message = self.definitions().first().map_or("", |message| message.name);
        match self.definitions().iter().find_map(|message| find(message.fields, self.parent?)) {
            Some(parent) => format!("{message}.{}", parent.name),
            None => message.into(),
        }
    }
}

fn find(fields: &'static [Field], id: u16) -> Option<&'static Field> {
    fields.iter().find_map(|field| if field.id == id { Some(field) } else { find(field.ty.fields(), id) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{Struct, decode, encode};
    use std::{env, fs, process};

    /// Tells this test that it runs as its own child.
    const CHILD: &str = "POINTSMAN_TEST_READS_FIELDS";

    fn decoded(key: i16, version: i16, body: &Struct) -> Struct {
        let (message, mut bytes) = (tables::response(key, version).unwrap(), Vec::new());
        encode(message, version, body, &mut bytes).unwrap();
        decode(message, version, &bytes.into()).unwrap()
    }

    fn read_fields() {
        let topic = Struct::new().with("Partitions", vec![Struct::new().with("ErrorCode", 6)]);
        let listed = decoded(2, 7, &Struct::new().with("Topics", vec![topic]));
        let topic = listed.structs("Topics").next().unwrap();
        let partition = topic.structs("Partitions").next().unwrap();
        let misspelt = ["Error", "code"].concat();
        for _ in 0..2 {
            assert_eq!(
                [listed.i16("ErrorCode"), topic.i16("ErrorCode"), partition.i16(&misspelt)],
                [0, 0, 0]
            );
        }
        // No faults: a field of an old definition or a later version, a question, and structures that are made for another message.
        assert!(partition.array("OldStyleOffsets").is_empty());
        assert_eq!(decoded(1, 4, &Struct::new()).i16("ErrorCode"), 0);
        assert!(!partition.has("Groups"));
        assert_eq!(partition.clone().with("CommittedOffset", 1).str("Metadata"), "");
        assert_eq!(Struct::new().str("GroupId"), "");
    }

    #[test]
    fn a_misspelt_field_and_one_of_another_structure_are_reported_once_with_their_reader() {
        if env::var_os(CHILD).is_some() {
            return read_fields();
        }
        let path = env::temp_dir().join(format!("pointsman-unknown-fields-{}", process::id()));
        let mut child = process::Command::new(env::current_exe().unwrap());

        let output = child.arg("value::origin::").env(CHILD, "1").env(REPORT, &path).output().unwrap();

        assert!(output.status.success(), "{output:?}");
        let report = fs::read_to_string(&path).unwrap();
        fs::remove_file(&path).unwrap();
        let reads = report.lines().map(|line| line.strip_prefix(file!()).unwrap().split_once(' ').unwrap().1);
        assert_eq!(
            Vec::from_iter(reads),
            [
                "ErrorCode ListOffsetsResponse",
                "ErrorCode ListOffsetsResponse.Topics",
                "Errorcode ListOffsetsResponse.Partitions"
            ]
        );
    }
}
