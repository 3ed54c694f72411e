//! The order `stray-start`: a second server starts in the directory of a running one, as when somebody types
//! `squall-server` there. Without a port of its own, it takes the steps of any start until it finds the port in use. The
//! notes for backups are not among them, because `squall-server` writes those only once it is ready.

use std::collections::BTreeMap;

use squall_backup::ownership::{Place, claim_files};
use squall_clock::Nanos;
use squall_driver::{CONFIG_READER, Launcher, LogLine, ProcessInfo, ServerOptions};
use squall_net::Host;
use squall_scenario_format::file::Setting;
use squall_sim::{SimHost, with_timeout};
use tokio::sync::oneshot;

use crate::tls::{ServerHost, TlsPorts};

/// The time that the second server gets to fail at its start, or to end after a signal.
const EXITS_WITHIN: Nanos = Nanos::from_secs(10);

/// `host` and `port` are those of the running server. The second one is asked to end after `lasting`. Without that
/// time, this fails unless the second one exits with an error.
pub(crate) async fn start_stray_server(
    host: &SimHost,
    port: u16,
    settings: &BTreeMap<String, Setting>,
    lasting: Option<Nanos>,
) -> Result<(), String> {
    let lines = settings.iter().flat_map(|(name, value)| value.config_lines(name));
    let text = lines.fold(format!("port {port}\n"), |text, line| text + &line + "\n");
    let mut config = CONFIG_READER.text("", text.as_bytes()).map_err(|error| error.to_string())?;
    let (sender, receiver) = oneshot::channel();
    let machine = host.clone();
    host.spawn(async move {
        let Ok(_ownership) = claim_files(&machine, &mut config, Place::WorkingDirectory).await else {
            let _ = sender.send(Some(1));
            return;
        };
        let logging = machine.clone();
        let log = move |line: LogLine<'_>| {
            logging
                .world()
                .trace(&logging.name(), format_args!("log of the second server: {}", line.message));
        };
        let environment = ProcessInfo { process_id: 2, ..ProcessInfo::default() };
        let options = ServerOptions { config, environment, log: Box::new(log) };
        let running = Launcher::default().start(ServerHost::new(&machine, &TlsPorts::default()), options);
        let mut status = with_timeout(&machine, lasting.unwrap_or(EXITS_WITHIN), running.exited()).await;
        if status.is_none() && lasting.is_some() {
            running.terminate().await;
            status = with_timeout(&machine, EXITS_WITHIN, running.exited()).await;
        }
        let _ = sender.send(status);
    });
    match receiver.await {
        Ok(None | Some(0)) if lasting.is_none() => Err("the second server has not failed".to_owned()),
        Ok(None) => Err("the second server has not ended".to_owned()),
        // A fault of the machine ends both servers, and the sender with them.
        Ok(Some(_)) | Err(_) => Ok(()),
    }
}
