//! The order `stray-start`: a second server starts without a configuration in the directory of a running one, as when
//! somebody types `squall-server` there. It takes the steps of any start until it finds the port in use. The
//! notes for backups are not among them, because `squall-server` writes those only once it is ready.

use squall_clock::Nanos;
use squall_driver::{CONFIG_READER, Launcher, LogLine, ProcessInfo, ServerOptions};
use squall_net::Host;
use squall_sim::{SimHost, with_timeout};
use tokio::sync::oneshot;

use crate::tls::{ServerHost, TlsPorts};

/// A server that still runs after this time has not noticed the other one.
const EXITS_WITHIN: Nanos = Nanos::from_secs(10);

/// `host` is that of the running server. Fails unless the second one exits with an error.
pub(crate) async fn start_stray_server(host: &SimHost, port: u16) -> Result<(), String> {
    let text = format!("port {port}\n");
    let config = CONFIG_READER.text("", text.as_bytes()).map_err(|error| error.to_string())?;
    let (sender, receiver) = oneshot::channel();
    let machine = host.clone();
    host.spawn(async move {
        let logging = machine.clone();
        let log = move |line: LogLine<'_>| {
            logging
                .world()
                .trace(&logging.name(), format_args!("log of the second server: {}", line.message));
        };
        let environment = ProcessInfo { process_id: 2, ..ProcessInfo::default() };
        let options = ServerOptions { config, environment, log: Box::new(log) };
        let running = Launcher::default().start(ServerHost::new(&machine, &TlsPorts::default()), options);
        let _ = sender.send(with_timeout(&machine, EXITS_WITHIN, running.exited()).await);
    });
    match receiver.await {
        Ok(None | Some(0)) => Err("the second server has not failed".to_owned()),
        // A fault of the machine ends both servers, and the sender with them.
        Ok(Some(_)) | Err(_) => Ok(()),
    }
}
