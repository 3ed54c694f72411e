//! Each directive is applied, logged as ignored, or refused, in every mode of the program.

use std::fs;

use squall_driver::Mode;
use squall_driver::sentinel::check_sentinel_file;
use squall_node::config::Parameter;
use squall_node::config::directives::{IGNORED, REFUSED};
use squall_node::{CONFIG_READER, Config, ListenAddress, ListenFor, listen_requests};
use squall_server::{Embedded, directives};

use crate::harness::{Program, Server, free_port, path_text, run};
use crate::sentinel_access::Sentinel;

const MODES: [Mode; 3] = [Mode::Server, Mode::Embedded, Mode::Sentinel];

/// The remarks for the log and the errors that a mode has for a configuration.
fn review(mode: Mode, text: &str) -> (Vec<String>, Vec<String>) {
    let mut read = |_: &str| Ok(vec![("file".to_owned(), text.as_bytes().to_vec())]);
    if mode == Mode::Sentinel {
        let (config, _, errors) = check_sentinel_file("file", text.as_bytes(), &[], &mut read);
        return (config.ignored_lines, errors);
    }
    let (mut config, errors) = CONFIG_READER.check_command_line(&["file".to_owned()], &mut read);
    let errors =
        errors.iter().map(ToString::to_string).chain(directives::review(mode, &mut config)).collect();
    (config.ignored_lines, errors)
}

/// A line that gives the parameter its default.
fn line_of(parameter: &Parameter) -> String {
    let value =
        if parameter.name == "replicaof" { "no one".to_owned() } else { parameter.show(&Config::default()) };
    format!("{} \"{value}\"\n", parameter.name)
}

/// Whether the name says that the parameter decides who is let in, or what a client may do.
fn restricts_access(parameter: &Parameter) -> bool {
    // These concern listeners, links and commands that only a server has. The last ones restrict nothing.
    let others = "tls-cluster tls-proxy-port tls-memcached-port enable-protected-configs masterauth \
                  masteruser cluster-accept-bus-secret acllog-max-len tls-dh-params-file hide-user-data-from-log \
                  lazyfree-lazy-user-del lazyfree-lazy-user-flush";
    let marks =
        ["bind", "protect", "pass", "auth", "secret", "acl", "user", "tls-", "unixsocket", "maxclients"];
    let name = parameter.name;
    marks.iter().any(|mark| name.contains(mark))
        && !name.starts_with("cluster-")
        && !name.starts_with("max-new-")
        && !others.split(' ').any(|other| other == name)
}

#[test]
fn each_directive_is_applied_logged_or_refused_and_none_that_restricts_access_is_ignored() {
    for mode in MODES {
        for parameter in Parameter::all() {
            let name = parameter.name;
            if mode.applies(parameter) {
                continue;
            }
            if restricts_access(parameter) {
                // So far there is one that a mode cannot apply.
                assert_eq!((mode, name), (Mode::Sentinel, "tls-auth-clients-user"), "it restricts access");
                let (_, errors) = review(mode, "tls-auth-clients-user CN\n");
                assert!(errors.concat().contains(name), "{errors:?}");
            } else if mode == Mode::Server {
                // The reader logs each value of these but the default.
                assert!(parameter.without_effect.is_some(), "a server drops {name}");
            } else {
                let (remarks, errors) = review(mode, &line_of(parameter));
                let remarks = remarks.concat();
                assert!(errors.is_empty(), "{mode:?}, {name}: {errors:?}");
                assert!(remarks.contains(&format!("'{name}' changes nothing")), "{mode:?} drops {name}");
                assert!(
                    !remarks.contains("a parameter of servers"),
                    "decide in modes.rs what a sentinel does with {name}"
                );
            }
        }
        for name in IGNORED.iter().flat_map(|ignored| ignored.names).map(|name| name.replace('*', "other")) {
            assert!(review(mode, &format!("{name} 1\n")).0.concat().contains(&name), "{mode:?} drops {name}");
        }
        for name in REFUSED.iter().flat_map(|refused| refused.names) {
            assert!(
                review(mode, &format!("{name} 1\n")).1.concat().contains(name),
                "{mode:?} accepts {name}"
            );
        }
    }
    assert!(review(Mode::Sentinel, "loadmodule rejson.so\n").0.concat().contains("'loadmodule'"));
}

#[test]
fn the_log_of_a_sentinel_and_its_check_name_each_parameter_that_it_ignores() {
    let ignored = || Parameter::all().iter().filter(|parameter| !Mode::Sentinel.applies(parameter));
    let lines: String = ignored().map(line_of).collect();
    let sentinel = Sentinel::start(&format!("{lines}tls-cluster yes\n"), &[]);
    let (log, checked) = (sentinel.log(), sentinel.tool("--check"));
    assert!(checked.contains("no faults"), "{checked}");
    for remark in ignored().map(|parameter| format!("'{}' changes nothing here", parameter.name)) {
        assert!(log.contains(&remark) && checked.contains(&remark), "{remark}");
    }
}

#[test]
fn a_server_logs_the_parameters_of_features_that_are_off() {
    let options = ["--group-sentinel-port", &free_port().to_string(), "--tls-auth-clients", "optional"];
    let log = Server::squall(&options).log_text();
    assert!(log.contains("'group-sentinel-port' changes nothing"), "{log}");
    assert!(log.contains("'tls-auth-clients' changes nothing"), "{log}");
}

#[test]
fn every_port_but_that_of_the_metrics_listens_where_bind_says() {
    let mut config = Config { cluster_enabled: true, bind: vec!["bound".to_owned()], ..Config::default() };
    config.group_members = vec![("member".to_owned(), 1)];
    let is_port = |name: &str| name.ends_with("port") && !name.contains("announce");
    let ports: Vec<_> =
        Parameter::all().iter().filter(|parameter| is_port(parameter.name)).zip(7001..).collect();
    for (parameter, port) in &ports {
        parameter.set_value(&mut config, port.to_string().as_bytes()).expect("a port");
    }
    let requests = listen_requests(&config.for_shard(0, 2));
    for (parameter, wanted) in ports {
        let listener = requests.iter().find_map(|request| match &request.address {
            ListenAddress::Tcp { host, port, tls } if *port == wanted => {
                Some((host.as_str(), *tls, request.purpose))
            }
            _ => None,
        });
        let (host, tls, purpose) =
            listener.unwrap_or_else(|| panic!("nothing listens at {}", parameter.name));
        assert_eq!(host, if matches!(purpose, ListenFor::Metrics) { "127.0.0.1" } else { "bound" });
        assert_eq!(tls, parameter.name.starts_with("tls-"), "{}", parameter.name);
    }
}

#[test]
fn no_mode_starts_if_a_user_line_would_cancel_requirepass() {
    let directory = tempfile::tempdir().expect("a directory");
    let (path, program) = (path_text(directory.path()), Program::Squall.path());
    let (file, open) = (format!("{path}/any.conf"), "user default on nopass ~* &* +@all");
    fs::write(format!("{path}/users.acl"), open).expect("written");
    for users in [open, "aclfile users.acl"] {
        let text = format!("bind 127.0.0.1\nport {}\ndir {path}\nrequirepass sesame\n{users}\n", free_port());
        fs::write(&file, text).expect("written");
        let file = file.as_str();
        for arguments in
            [&[file][..], &[file, "--sentinel"], &["--check", file], &["--check", file, "--sentinel"]]
        {
            let output = run(path_text(&program), arguments, b"");
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert_eq!(output.status.code(), Some(1), "{arguments:?}: {said}");
            assert!(
                said.contains("remove 'requirepass'") && !said.contains("sesame"),
                "{arguments:?}: {said}"
            );
        }
        let options = format!("--dir {path} --requirepass sesame --{users}");
        let error = Embedded::start_with(options.split(' ')).expect_err("it is refused").to_string();
        assert!(error.contains("remove 'requirepass'"), "{error}");
    }
    let (remarks, errors) = review(Mode::Server, "requirepass new\nuser default on >old +@all\n");
    assert!(errors.is_empty() && remarks.concat().contains("'requirepass' lets no client in"), "{remarks:?}");
    assert_eq!(review(Mode::Server, "requirepass same\nuser default on >same +@all\n"), (vec![], vec![]));
}

#[test]
fn a_rewritten_file_is_accepted_after_acl_setuser_has_removed_the_password() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(file.path(), "requirepass sesame\n").expect("written");
    let server = Server::squall(&[path_text(file.path())]);
    let mut client = server.client();
    client.done(&["AUTH", "sesame"]);
    client.done(&["ACL", "SETUSER", "default", "nopass"]);
    client.done(&["CONFIG", "REWRITE"]);
    let text = fs::read_to_string(file.path()).expect("it is there");
    assert!(text.contains("user default on nopass") && review(Mode::Server, &text).1.is_empty(), "{text}");
}
