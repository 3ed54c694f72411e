//! What a Dockerfile says about how its program starts. Nothing is built.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use squall_scenario_format::variables::env_file::{Variables, expand};

use super::{base_name, in_shell, joined};

#[derive(Clone, Default)]
pub(super) struct Image {
    pub(super) base: String,
    pub(super) entry_point: Vec<String>,
    pub(super) command: Vec<String>,
    pub(super) env: Variables,
    pub(super) working_dir: PathBuf,
    /// Paths in the image, and where they come from.
    pub(super) copies: Vec<(PathBuf, PathBuf)>,
}

/// The stage `target`, or else the last one.
pub(super) fn read(recipe: &str, context: &Path, target: Option<&str>) -> Image {
    let lines: Vec<&str> = recipe.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
    let (mut stages, mut stage, mut image) = (BTreeMap::new(), String::new(), Image::default());
    let mut known = Variables::new();
    for line in lines.join("\n").replace("\\\n", " ").lines() {
        let Some((instruction, rest)) = line.split_once(char::is_whitespace) else { continue };
        let command = || serde_json::from_str(rest).unwrap_or_else(|_| in_shell(rest.trim()));
        let expanded = expand(rest, &known, &mut Vec::new());
        let mut words: Vec<String> =
            serde_json::from_str(&expanded).ok().or_else(|| shlex::split(&expanded)).unwrap_or_default();
        words.retain(|word| !word.starts_with("--"));
        let pairs = words
            .iter()
            .filter_map(|word| word.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let here = Path::new("/").join(&image.working_dir);
        match (instruction.to_uppercase().as_str(), &words[..]) {
            ("FROM", _) if target == Some(&stage) => break,
            ("FROM", [base, named @ ..]) => {
                stages.insert(stage, image);
                stage = named.last().cloned().unwrap_or_default();
                image = stages.get(base).cloned().unwrap_or(Image { base: base.clone(), ..Image::default() });
            }
            ("ARG", _) => known.extend(pairs),
            ("ENV", [name, value @ ..]) if !name.contains('=') => {
                _ = image.env.insert(name.clone(), value.join(" "))
            }
            ("ENV", _) => image.env.extend(pairs),
            ("WORKDIR", [path]) => image.working_dir = joined(&here, path),
            ("CMD", _) => image.command = command(),
            ("ENTRYPOINT", _) => image.entry_point = command(),
            ("COPY" | "ADD", [sources @ .., to]) if !rest.contains("--from") => {
                for source in sources {
                    let (from, mut inside) =
                        (joined(context, source.trim_start_matches('/')), joined(&here, to));
                    if !from.is_dir() && (to.ends_with('/') || inside == here) {
                        inside.push(base_name(source));
                    }
                    image.copies.push((inside, from));
                }
            }
            _ => {}
        }
        known.extend(image.env.clone());
    }
    // Files that are copied one by one usually keep their places.
    let here = Path::new("/").join(&image.working_dir);
    if !image.copies.iter().any(|(inside, _)| here.starts_with(inside)) {
        image.copies.push((here, context.to_owned()));
    }
    image
}
