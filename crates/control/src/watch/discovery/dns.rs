//! The messages of an SRV look-up (RFC 1035, RFC 2782). This file uses no sockets.

use simple_dns::{
    CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE, header_buffer as header,
    rdata::{RData, SRV},
};

/// The answer of a server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The records, possibly none.
    Records(Vec<SRV<'static>>),
    /// The answer does not fit into a datagram. It has to be requested over TCP.
    Truncated,
    /// The name does not exist.
    NoName,
    /// An error. Another server may have the answer.
    Failed(RCODE),
}

/// The question for the SRV records of a name; `None`: the name is invalid.
pub(super) fn question(id: u16, name: &str) -> Option<Vec<u8>> {
    let labels = name.trim_end_matches('.').split('.');
    let name = Name::new(name).ok().filter(|name| name.get_labels().len() == labels.count())?;
    let mut message = Packet::new_query(id);
    message.set_flags(PacketFlag::RECURSION_DESIRED);
    message.questions.push(Question::new(name, TYPE::SRV.into(), CLASS::IN.into(), false));
    message.build_bytes_vec().ok()
}

/// Parses the answer to a question; `None`: the message is invalid, or answers another question.
pub(super) fn answer(question: &[u8], message: &[u8]) -> Option<Answer> {
    let question = Packet::parse(question).ok()?;
    let is_answer = header::has_flags(message, PacketFlag::RESPONSE).ok()?;
    if !is_answer || header::id(message).ok()? != question.id() {
        return None;
    }
    // The last record may be cut off, so the rest is not parsed.
    if header::has_flags(message, PacketFlag::TRUNCATION).ok()? {
        return Some(Answer::Truncated);
    }
    let message = Packet::parse(message).ok()?;
    let asked = |packet: &Packet<'_>| match &packet.questions[..] {
        [one] => Some((one.qname.clone().into_owned(), one.qtype, one.qclass)),
        _ => None,
    };
    if asked(&message) != asked(&question) {
        return None;
    }
    Some(match message.rcode() {
        RCODE::NoError => Answer::Records(message.answers.into_iter().filter_map(srv).collect()),
        RCODE::NameError => Answer::NoName,
        code => Answer::Failed(code),
    })
}

/// Aliases come before the records of their target.
fn srv(record: ResourceRecord<'_>) -> Option<SRV<'static>> {
    match record.rdata {
        RData::SRV(srv) if record.class == CLASS::IN => Some(srv.into_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An answer to `question` with this code and these records, which all have the name in the question.
    fn response(question: &[u8], code: u8, records: &[&[u8]]) -> Vec<u8> {
        let mut message = question.to_vec();
        (message[2], message[3], message[7]) = (0x81, 0x80 | code, u8::try_from(records.len()).expect("few"));
        for record in records {
            message.extend([0xc0, 12]);
            message.extend(*record);
        }
        message
    }

    const RECORD: &[u8] = &[0, 33, 0, 1, 0, 0, 0, 60, 0, 11, 0, 1, 0, 2, 0x23, 0x84, 2, b'k', b'1', 0xc0, 24];
    const ALIAS: &[u8] = &[0, 5, 0, 1, 0, 0, 0, 60, 0, 2, 0xc0, 12];

    #[test]
    fn records_are_read_with_names_that_end_elsewhere() {
        let question = question(7, "_kafka._tcp.test.").expect("a name");
        let target = Name::new("k1.test").expect("a name");
        let expected = SRV { priority: 1, weight: 2, port: 9092, target };
        let message = response(&question, 0, &[ALIAS, RECORD]);
        assert_eq!(answer(&question, &message), Some(Answer::Records(vec![expected])));
        assert_eq!(answer(&question, &response(&question, 3, &[])), Some(Answer::NoName));
        assert_eq!(
            answer(&question, &response(&question, 2, &[])),
            Some(Answer::Failed(RCODE::ServerFailure))
        );
    }

    #[test]
    fn what_answers_another_question_or_is_damaged_is_no_answer() {
        let asked = question(7, "_kafka._tcp.test").expect("a name");
        let message = response(&asked, 0, &[RECORD]);
        for other in [question(8, "_kafka._tcp.test"), question(7, "_kafka._tcp.best")] {
            assert_eq!(answer(&other.expect("a name"), &message), None);
        }
        assert_eq!(answer(&asked, &asked), None, "the question itself");
        (0..message.len())
            .for_each(|length| assert_eq!(answer(&asked, &message[..length]), None, "{length}"));
        for at in 0..message.len() {
            for byte in 0..=u8::MAX {
                let mut damaged = message.clone();
                damaged[at] = byte;
                drop(answer(&asked, &damaged));
            }
        }
        for name in ["", "a..b", "x".repeat(64).as_str(), "long.".repeat(60).as_str()] {
            assert_eq!(question(1, name), None, "{name}");
        }
    }
}
