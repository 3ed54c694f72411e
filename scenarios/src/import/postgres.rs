//! A service with the image of PostgreSQL becomes the PostgreSQL of this computer, with the same user and database.

use std::path::{Path, PathBuf};

use squall_runner::nodes::binary::find_on_path;
use squall_scenario_format::programs::{ProgramSpec, Readiness, shell_word};

use super::templates::written;
use super::{Service, Stack};

const IMAGES: [&str; 5] = ["postgres", "postgresql", "postgis", "pgvector", "timescaledb"];
const INIT_FOLDER: &str = "/docker-entrypoint-initdb.d";
/// Debian keeps the server's programs out of PATH.
const FIND_PROGRAMS: &str = "for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done\n";
const START: &str = r#"set -e; cd /
if [ ! -d "$PGDATA" ]; then
  initdb --auth=trust --no-sync --username="$PGUSER" >/dev/null
  echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
  [ "$PGDATABASE" = postgres ] || echo "CREATE DATABASE \"$PGDATABASE\"" | postgres --single postgres >/dev/null
  sync
fi
rm -f "$PGDATA/postmaster.pid"
exec postgres -k '' -h 0.0.0.0"#;

pub(super) fn is_server(service: &Service) -> bool {
    IMAGES.contains(&service.image.as_str()) && service.runs_image()
        || service.arguments_of(&["postgres"]).is_some()
}

pub(super) fn add(stack: &mut Stack, service: &Service) {
    let name = &service.name;
    let variables = stack.variables.clone();
    let written_env = |name: &str, value: &str| written(&variables, value, service.templates.env.get(name));
    let first = |names: &[&str]| {
        names
            .iter()
            .find_map(|name| Some(written_env(name, service.env.get(*name).filter(|it| !it.is_empty())?)))
    };
    let user = first(&["POSTGRES_USER", "POSTGRESQL_USERNAME"]).unwrap_or("postgres".to_owned());
    let database = first(&["POSTGRES_DB", "POSTGRESQL_DATABASE"]).unwrap_or(user.clone());
    let mut port = first(&["PGPORT"]).unwrap_or("5432".to_owned());
    let mut run = [FIND_PROGRAMS, START].concat();
    let mut options =
        service.arguments_of(&["postgres"]).unwrap_or(service.words.clone()).into_iter().peekable();
    while let Some(option) = options.next() {
        match options.next_if(|value| !value.starts_with('-')) {
            Some(value) if option == "-p" || value.starts_with("port=") => port = value.replace("port=", ""),
            // Paths are those of the container, and do not exist here.
            value
                if option == "-D"
                    || option.contains('/')
                    || value.as_ref().is_some_and(|value| value.contains('/')) =>
            {
                stack.note(name, format!("not carried over: {option} {}", value.unwrap_or_default()));
            }
            value => {
                let words = [option].into_iter().chain(value);
                let words = words.map(|word| written(&variables, &word, &service.templates.words));
                run.extend(words.map(|word| format!(" {}", shell_word(&word))))
            }
        }
    }
    let env = [
        ("PGDATA", "/var/tmp/squall-postgres"),
        ("PGUSER", &user),
        ("PGDATABASE", &database),
        ("PGPORT", &port),
    ];
    let server = ProgramSpec {
        env: env.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        background: true,
        ready: Some(Readiness {
            run: Some(format!("{FIND_PROGRAMS}pg_isready -h 127.0.0.1")),
            ..Readiness::default()
        }),
        user: Some("nobody".to_owned()),
        ..ProgramSpec::new(name, &run, None)
    };
    let is_installed = Path::new("/usr/lib/postgresql").is_dir() || find_on_path("initdb").is_some();
    stack.note(
        name,
        if is_installed {
            "runs as the PostgreSQL of this computer, begins empty, and accepts any password"
        } else {
            "needs PostgreSQL, which this computer lacks"
        },
    );
    let mut env = server.env.clone();
    stack.add_program(server);
    let steps: String = init_scripts(service).iter().filter_map(|path| init_step(path)).collect();
    if !steps.is_empty() {
        env.extend(service.env.iter().map(|(name, value)| (name.clone(), written_env(name, value))));
        env.extend(
            [("PGHOST", name.clone()), ("POSTGRES_USER", user), ("POSTGRES_DB", database)]
                .map(|(name, value)| (name.to_owned(), value)),
        );
        let run = format!("{FIND_PROGRAMS}set -e{steps}");
        stack.add_program(ProgramSpec {
            env,
            after: vec![name.clone()],
            ..ProgramSpec::new(&format!("{name}-initdb"), &run, None)
        });
    }
}

/// In the order of their names in the container.
fn init_scripts(service: &Service) -> Vec<PathBuf> {
    let mut scripts = std::collections::BTreeMap::new();
    for (inside, outside) in service.mounts.iter().filter(|(inside, _)| inside.starts_with(INIT_FOLDER)) {
        match std::fs::read_dir(outside) {
            Ok(entries) => {
                scripts.extend(entries.flatten().map(|entry| (inside.join(entry.file_name()), entry.path())))
            }
            Err(_) => _ = scripts.insert(inside.clone(), outside.clone()),
        }
    }
    scripts.into_values().collect()
}

fn init_step(path: &Path) -> Option<String> {
    let (file, psql) = (shell_word(&path.to_string_lossy()), "psql -qX -v ON_ERROR_STOP=1");
    match path.extension()?.to_str()? {
        "sql" => Some(format!("\n{psql} <{file}")),
        "gz" => Some(format!("\ngunzip <{file} | {psql}")),
        "sh" => Some(format!("\nbash {file}")),
        _ => None,
    }
}
