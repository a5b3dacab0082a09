//! Why a command has failed, and its exit code.

/// The failure of a command. Its text says what is wrong and what to do, and may have several lines.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// The arguments or the environment are wrong.
    #[error("{0}")]
    Usage(String),
    /// The command was refused, or could not be carried out.
    #[error("{0}")]
    Failed(String),
    /// Something may have changed, but is not known to be as wanted.
    #[error("{0}")]
    Uncertain(String),
    /// The admin API has not answered. It may have received the request.
    #[error("{0}")]
    NoAnswer(String),
    #[error("{address} refuses this login: no user has it")]
    LoginRefused { address: String },
    #[error("{address} asks who you are: add --user NAME or --token-file FILE")]
    LoginMissing { address: String },
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Failed(_) | Self::NoAnswer(_) | Self::LoginRefused { .. } | Self::LoginMissing { .. } => 1,
            Self::Usage(_) => 2,
            Self::Uncertain(_) => 3,
        }
    }
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}
