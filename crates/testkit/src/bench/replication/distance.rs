//! The part `distance`: Pointsman reaches the standby through relays that delay every byte.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep_until};

use super::measure::{Delays, RATE};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{NAMES, REPLICATED, Stage};
use crate::drill::traffic::table::Figure;
use crate::kafka::{ClusterSpec, Release, free_ports};

const TOPIC: &str = "distant";
const ONE_WAY: Duration = Duration::from_millis(25);
/// Reads of up to 64 KiB that a relay holds in each direction.
const HELD_READS: usize = 1024;
/// A copy that is 5 % too slow is further behind after 10 s.
const MOST_DELAY_MS: f64 = 500.0;
const WARM_UP_SECONDS: u16 = 5;

/// A stage whose `clusters` are reached at the addresses of relays, which do not run yet.
pub(super) fn behind_relays(
    options: &Options,
    clusters: Range<usize>,
    edit: fn(&mut ClusterSpec),
) -> Result<Stage, String> {
    let ports = free_ports(2 * options.deployment.brokers)?;
    let relays: Vec<SocketAddr> = ports.into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
    let relays = Vec::from_iter(relays.chunks(options.deployment.brokers.into()));
    let mut stage = Stage::start(&options.deployment, Release::Current, |spec| {
        edit(spec);
        if let Some(cluster) = clusters.clone().find(|cluster| spec.name == NAMES[*cluster]) {
            spec.advertised = relays[cluster].iter().map(ToString::to_string).collect();
        }
    })?;
    clusters.for_each(|cluster| stage.servers[cluster] = relays[cluster].to_vec());
    Ok(stage)
}

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(behind_relays(options, 1..2, |_| ()), |stage, figures| {
        let _relays = start_relays(stage, 1, ONE_WAY).map_err(|e| format!("relay: {e}"))?;
        figures.extend(measure(stage, options.seconds)?);
        Ok(())
    });
}

fn measure(stage: &mut Stage, seconds: u16) -> Result<[Figure; 2], String> {
    stage.create_topic(0, TOPIC, 1, &[])?;
    stage.start_pointsman(REPLICATED)?;
    stage.wait_copied(&[TOPIC])?;
    Delays::measure(stage, TOPIC, WARM_UP_SECONDS, 0)?;
    let delays = Delays::measure(stage, TOPIC, seconds, 0)?;
    let (share, p99) = (f64::from(seconds) / delays.seconds, delays.millis(990));
    let rate = format!("{:.0}", share * f64::from(RATE));
    Ok([
        Figure::new(
            ("round trip of 50 ms: batches/s that the primary took", &format!("{RATE}, within 2 %")),
            "",
            &rate,
            share >= 0.98,
        ),
        Figure::new(
            ("round trip of 50 ms: delay p99, ms", &format!("at most {MOST_DELAY_MS}")),
            "",
            &format!("{p99:.0}"),
            p99 <= MOST_DELAY_MS,
        ),
    ])
}

/// Dropping the runtime ends them.
pub(super) fn start_relays(stage: &Stage, cluster: usize, one_way: Duration) -> io::Result<Runtime> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    for (relay, broker) in stage.servers[cluster].iter().zip(stage.clusters[cluster].front()) {
        let listener = runtime.block_on(TcpListener::bind(relay))?;
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(connect(client, broker, one_way));
            }
        });
    }
    Ok(runtime)
}

async fn connect(client: TcpStream, broker: SocketAddr, one_way: Duration) -> io::Result<()> {
    let broker = TcpStream::connect(broker).await?;
    client.set_nodelay(true).and(broker.set_nodelay(true))?;
    let ((from_client, to_client), (from_broker, to_broker)) = (client.into_split(), broker.into_split());
    tokio::spawn(delay(from_client, to_broker, one_way));
    delay(from_broker, to_client, one_way).await
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, one_way: Duration) -> io::Result<()> {
    let (sender, mut held) = tokio::sync::mpsc::channel(HELD_READS);
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if sender.send((Instant::now() + one_way, buffer[..length].to_vec())).await.is_err() {
                break;
            }
        }
    });
    while let Some((due, bytes)) = held.recv().await {
        if !one_way.is_zero() {
            sleep_until(due).await;
        }
        to.write_all(&bytes).await?;
    }
    Ok(())
}
