// SPDX-License-Identifier: Apache-2.0
//! Runs a job under a lock, on tonic's generated stubs. See docs/grpc.md.

use std::{env, error::Error, fs, os::unix::fs::MetadataExt, time::Duration};

use pb::{ClientProcess, HoldRequest, HoldResponse, ReleaseHoldRequest};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

#[allow(dead_code, clippy::all)]
mod pb {
    tonic::include_proto!("holdfast.v1");
}

type Client = pb::lock_service_client::LockServiceClient<tonic::transport::Channel>;
type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Runs `work` with the lock's fencing token, and cancels it if the lock is lost.
async fn with_lock<T>(
    client: &mut Client,
    request: HoldRequest,
    work: impl AsyncFnOnce(i64) -> T,
) -> Result<T> {
    let sent = Instant::now();
    let deadline_of = |response: &HoldResponse| {
        sent + Duration::try_from(response.validity.unwrap_or_default()).unwrap_or_default()
    };
    let mut responses = client.hold(request).await?.into_inner();
    let grant = responses.message().await?.ok_or("no grant")?;
    let lost = async {
        let mut deadline = deadline_of(&grant);
        while let Ok(Ok(Some(response))) = timeout_at(deadline, responses.message()).await {
            deadline = deadline_of(&response);
        }
        sleep_until(deadline).await; // The last validity outlasts a broken stream.
    };
    let result = tokio::select! {
        biased;
        () = lost => Err("the lock was lost".into()),
        value = work(grant.fencing_token) => Ok(value),
    };
    let release = ReleaseHoldRequest {
        handle: grant.handle,
        ..Default::default()
    };
    // If this fails, the key is free within one lease.
    let _ = timeout(Duration::from_secs(5), client.release_hold(release)).await;
    result
}

/// Lets a daemon on this Linux host free the key as soon as this process ends.
fn this_process() -> Option<ClientProcess> {
    Some(ClientProcess {
        pid: std::process::id(),
        pid_namespace: fs::metadata("/proc/self/ns/pid").ok()?.ino(),
        boot_id: fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?,
        ..Default::default()
    })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let address = env::var("HOLDFAST_ADDRESS").unwrap_or("127.0.0.1:7420".into());
    let steps: u32 = env::args().nth(1).map_or(Ok(3), |text| text.parse())?;
    let mut client = Client::connect(format!("http://{address}")).await?;
    let request = HoldRequest {
        key: "report".into(),
        wait: Some(Duration::from_secs(30).try_into()?),
        process: this_process(),
        ..Default::default()
    };
    with_lock(&mut client, request, async |token| {
        for _ in 0..steps {
            println!("writing with token {token}");
            sleep(Duration::from_millis(100)).await;
        }
    })
    .await
}
