//! Why client connections are refused or closed. Metrics, log and documentation use the same words.

/// Why a new client connection was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The process or its host has no free file descriptors.
    OpenFiles,
    /// The virtual cluster has reached its `max_connections`.
    VirtualCluster,
    /// The process has reached its `limits.max_connections`.
    Process,
    /// The process uses more than its `limits.memory`.
    Memory,
}

impl Refusal {
    /// All reasons, in the order of their numbers.
    pub const ALL: [Refusal; 4] = [Self::OpenFiles, Self::VirtualCluster, Self::Process, Self::Memory];

    /// The word in metrics, logs and documentation.
    pub fn word(self) -> &'static str {
        match self {
            Self::OpenFiles => "open_files",
            Self::VirtualCluster => "max_connections",
            Self::Process => "limits.max_connections",
            Self::Memory => "limits.memory",
        }
    }

    /// What an operator can do.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::OpenFiles => "let the process open more files (LimitNOFILE, ulimit -Hn)",
            Self::VirtualCluster => "raise `max_connections` of the virtual cluster",
            Self::Process => "raise `limits.max_connections`",
            Self::Memory => "give the process more memory, or raise `limits.memory`",
        }
    }
}

/// Why a client connection was closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseReason {
    /// The client closed the connection.
    ClientClosed,
    /// The client's socket failed.
    ClientError,
    /// The client sent bytes that are not a valid request of an offered API.
    BadRequest,
    /// The client sent a request that is too large, or that names too many things.
    TooLarge,
    /// A broker sent bytes that are not a valid response.
    BadResponse,
    /// No broker could be reached, and the request has no response with an error.
    UpstreamFailed,
    /// A switch interrupted a request that has no response with an error.
    Switched,
    /// No cluster of the chain is available.
    NoCluster,
    /// The client did not complete a request in time.
    Stalled,
    /// The process is shutting down, or a switch has drained the connection.
    Drained,
    /// Passthrough: the broker closed the connection first.
    BrokerClosed,
    /// The connection was idle for too long.
    Idle,
    /// The connection has to begin with a TLS ClientHello, but does not.
    NotTls,
    /// The ClientHello or the header of a load balancer did not come in time.
    HelloTimeout,
    /// The ClientHello is malformed, or too large.
    BadHello,
    /// Passthrough by SNI: the ClientHello has no server name.
    NoServerName,
    /// The ClientHello has the name of a host that the virtual cluster does not have.
    UnknownHost,
    /// The system refused a resource that the connection needs.
    OutOfResources,
    /// The client did not authenticate.
    NotAuthenticated,
    /// The TLS handshake with the client failed.
    TlsFailed,
    /// A cluster refuses credentials that only this client uses.
    UpstreamDenied,
    /// The client lacks a right, and the request has no response with an error.
    NotAuthorized,
    /// A limit refuses the connection, or a circuit breaker refuses a request that has no response.
    Limited,
    /// The PROXY protocol header of a load balancer is malformed.
    ProxyHeader,
    /// The client uses another protocol, such as TLS on a port without it.
    NotKafka,
    /// This instance is cut off from a cluster that the client needs, and another instance can serve it.
    SteppedAside,
}

impl CloseReason {
    /// All reasons, in the order of their numbers.
    pub const ALL: [CloseReason; 26] = [
        Self::ClientClosed,
        Self::ClientError,
        Self::BadRequest,
        Self::TooLarge,
        Self::BadResponse,
        Self::UpstreamFailed,
        Self::Switched,
        Self::NoCluster,
        Self::Stalled,
        Self::Drained,
        Self::BrokerClosed,
        Self::Idle,
        Self::NotTls,
        Self::HelloTimeout,
        Self::BadHello,
        Self::NoServerName,
        Self::UnknownHost,
        Self::OutOfResources,
        Self::NotAuthenticated,
        Self::TlsFailed,
        Self::UpstreamDenied,
        Self::NotAuthorized,
        Self::Limited,
        Self::ProxyHeader,
        Self::NotKafka,
        Self::SteppedAside,
    ];

    /// The word in metrics, logs and documentation.
    pub fn word(self) -> &'static str {
        match self {
            Self::ClientClosed => "client_closed",
            Self::ClientError => "client_error",
            Self::BadRequest => "bad_request",
            Self::TooLarge => "too_large",
            Self::BadResponse => "bad_response",
            Self::UpstreamFailed => "upstream_failed",
            Self::Switched => "switched",
            Self::NoCluster => "no_cluster",
            Self::Stalled => "stalled",
            Self::Drained => "drained",
            Self::BrokerClosed => "broker_closed",
            Self::Idle => "idle",
            Self::NotTls => "not_tls",
            Self::HelloTimeout => "hello_timeout",
            Self::BadHello => "bad_hello",
            Self::NoServerName => "no_server_name",
            Self::UnknownHost => "unknown_host",
            Self::OutOfResources => "out_of_resources",
            Self::NotAuthenticated => "not_authenticated",
            Self::TlsFailed => "tls_failed",
            Self::UpstreamDenied => "upstream_denied",
            Self::NotAuthorized => "not_authorized",
            Self::Limited => "limited",
            Self::ProxyHeader => "proxy_header",
            Self::NotKafka => "not_kafka",
            Self::SteppedAside => "stepped_aside",
        }
    }

    /// The side that caused it: `client`, `cluster` or `pointsman`.
    pub fn leg(self) -> &'static str {
        match self {
            Self::BadResponse
            | Self::UpstreamFailed
            | Self::Switched
            | Self::NoCluster
            | Self::BrokerClosed
            | Self::UpstreamDenied => "cluster",
            Self::Drained | Self::OutOfResources | Self::SteppedAside => "pointsman",
            _ => "client",
        }
    }

    /// What an operator can do; empty: nothing.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::ClientClosed | Self::ClientError | Self::Drained | Self::Idle => "",
            Self::BadRequest => {
                "compare the client's `security.protocol` with `tls` and `sasl` of the virtual cluster, and update old clients"
            }
            Self::TooLarge => "let the client ask for fewer things at once",
            Self::BadResponse => "report it, with the version of the broker",
            Self::UpstreamFailed => {
                "check that Pointsman's host reaches the addresses that the brokers advertise"
            }
            Self::Switched => "check whether the cluster carried the request out before it is repeated",
            Self::NoCluster => "see which brokers are unhealthy, and why: `pointsman status`",
            Self::SteppedAside => {
                "repair the network from this instance to the cluster that `pointsman status` names"
            }
            Self::Stalled => "check the client and the network between it and Pointsman",
            Self::BrokerClosed => "see the log of the broker",
            Self::NotTls => "let the client use security.protocol=SSL or SASL_SSL",
            Self::NotKafka => {
                "let the client use security.protocol=PLAINTEXT or SASL_PLAINTEXT, or set `tls` of the virtual cluster"
            }
            Self::ProxyHeader => {
                "compare the load balancer's settings with version 1 or 2 of the PROXY protocol"
            }
            Self::HelloTimeout | Self::BadHello => {
                "check the network, and that the client speaks TLS 1.2 or later"
            }
            Self::NoServerName => {
                "let the client connect by name: with an IP address it sends no server name"
            }
            Self::UnknownHost => {
                "compare the name that the client connects to with `host` and `bootstrap` of `listen`"
            }
            Self::OutOfResources => "check the memory of the machine and its limits",
            Self::NotAuthenticated => {
                "compare the client's mechanism, user and password with `sasl` and the users file"
            }
            Self::UpstreamDenied => "compare `credentials` of the cluster with its users",
            Self::NotAuthorized => "allow it in the ACLs: the log names what was denied",
            Self::Limited => "see the rules in force: `pointsman limit` and `pointsman breaker`",
            Self::TlsFailed => {
                "compare the CA that the client trusts, and its own certificate, with `tls` of the virtual cluster"
            }
        }
    }
}
