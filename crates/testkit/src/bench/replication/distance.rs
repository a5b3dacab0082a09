//! The part `distance`: Pointsman reaches the standby through relays that delay every byte.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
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
use crate::kafka::{Release, free_ports};

const TOPIC: &str = "distant";
const ONE_WAY: Duration = Duration::from_millis(25);
/// Reads of up to 64 KiB that a relay holds in each direction.
const HELD_READS: usize = 1024;
/// A copy that is 5 % too slow is further behind after 10 s.
const MOST_DELAY_MS: f64 = 500.0;
const WARM_UP_SECONDS: u16 = 5;

pub(super) fn run(options: &Options, report: &mut Report) -> Result<(), String> {
    let ports = free_ports(options.deployment.brokers)?;
    let relays: Vec<SocketAddr> = ports.into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
    let stage = Stage::start(&options.deployment, Release::Current, |spec| {
        if spec.name == NAMES[1] {
            spec.advertised = relays.iter().map(ToString::to_string).collect();
        }
    });
    report.add(stage, |stage, figures| {
        let _relays = start_relays(&relays, stage.clusters[1].front()).map_err(|e| format!("relay: {e}"))?;
        stage.servers[1] = relays;
        figures.extend(measure(stage, options.seconds)?);
        Ok(())
    });
    Ok(())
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
fn start_relays(relays: &[SocketAddr], brokers: Vec<SocketAddr>) -> io::Result<Runtime> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    for (relay, broker) in relays.iter().zip(brokers) {
        let listener = runtime.block_on(TcpListener::bind(relay))?;
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(connect(client, broker));
            }
        });
    }
    Ok(runtime)
}

async fn connect(client: TcpStream, broker: SocketAddr) -> io::Result<()> {
    let broker = TcpStream::connect(broker).await?;
    client.set_nodelay(true).and(broker.set_nodelay(true))?;
    let ((from_client, to_client), (from_broker, to_broker)) = (client.into_split(), broker.into_split());
    tokio::spawn(delay(from_client, to_broker));
    delay(from_broker, to_client).await
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<()> {
    let (sender, mut held) = tokio::sync::mpsc::channel(HELD_READS);
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if sender.send((Instant::now() + ONE_WAY, buffer[..length].to_vec())).await.is_err() {
                break;
            }
        }
    });
    while let Some((due, bytes)) = held.recv().await {
        sleep_until(due).await;
        to.write_all(&bytes).await?;
    }
    Ok(())
}
