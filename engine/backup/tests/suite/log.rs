//! A server's append-only file, as a test writes it. The dataset is the list of all writes.

use crate::machine::Machine;

/// Writes files as a server does.
pub struct Log<'a> {
    machine: &'a Machine,
    /// All writes, and when they were made.
    pub writes: Vec<(u32, u64)>,
    /// Whether a rewrite leaves the replaced increments (`aof-history-max-size`).
    pub keeps: bool,
    pub noted: Option<u64>,
    base: u64,
    increment: u64,
    kept: Vec<u64>,
}

impl<'a> Log<'a> {
    pub fn begin(machine: &'a Machine) -> Log<'a> {
        let mut log = Log {
            machine,
            writes: Vec::new(),
            keeps: true,
            noted: None,
            base: 0,
            increment: 0,
            kept: Vec::new(),
        };
        log.rewrite();
        log
    }

    /// Writes of one transaction, or a single one.
    pub fn write(&mut self, count: u32) {
        let now = self.machine.unix_seconds.get();
        let mut text = String::new();
        if self.noted.is_some_and(|noted| noted != now) {
            text += &format!("#TS:{now}\r\n");
            self.noted = Some(now);
        }
        text += if count > 1 { "*1\r\n$5\r\nMULTI\r\n" } else { "" };
        for _ in 0..count {
            let number = self.writes.len() as u32;
            text += &command(&number.to_string());
            self.writes.push((number, now));
        }
        text += if count > 1 { "*1\r\n$4\r\nEXEC\r\n" } else { "" };
        self.machine.append(&self.current(), text.as_bytes());
    }

    /// A new base, and an increment behind it.
    pub fn rewrite(&mut self) {
        if self.keeps && self.increment > 0 {
            self.kept.push(self.increment);
        } else {
            self.kept.clear();
        }
        let old = self.machine.files("data/log");
        self.base += 1;
        self.increment += 1;
        let base: String = self.writes.iter().map(|(number, _)| command(&number.to_string())).collect();
        self.machine.write(&format!("data/log/a.{}.base", self.base), base.as_bytes());
        let now = self.machine.unix_seconds.get();
        self.noted = Some(now);
        self.machine.write(&self.current(), format!("#TS:{now}\r\n").as_bytes());
        let mut manifest = format!("file a.{}.base seq {} type b\n", self.base, self.base);
        for kept in &self.kept {
            manifest += &format!("file a.{kept}.incr seq {kept} type h kept 1\n");
        }
        manifest += &format!("file a.{}.incr seq {} type i\n", self.increment, self.increment);
        self.machine.write("data/log/a.manifest", manifest.as_bytes());
        let kept: Vec<String> = self.kept.iter().map(|kept| format!("data/log/a.{kept}.incr")).collect();
        old.iter().filter(|path| !kept.contains(path)).for_each(|path| {
            if !path.ends_with("manifest") {
                self.machine.remove(path);
            }
        });
    }

    /// The path of the increment that is written.
    pub fn current(&self) -> String {
        format!("data/log/a.{}.incr", self.increment)
    }

    /// The writes up to the end of a second.
    pub fn until(&self, second: u64) -> Vec<u32> {
        self.writes.iter().filter(|(_, at)| *at <= second).map(|(number, _)| *number).collect()
    }
}

pub fn command(argument: &str) -> String {
    format!("*2\r\n$4\r\nPUSH\r\n${}\r\n{argument}\r\n", argument.len())
}

/// Reads a restored append-only file as a server would.
pub fn load(machine: &Machine, directory: &str) -> Vec<u32> {
    let read = |name: &str| {
        let content = machine.read(&format!("{directory}/log/{name}"));
        String::from_utf8(content.unwrap_or_else(|| panic!("{name} is missing"))).expect("it is text")
    };
    let mut numbers = Vec::new();
    for line in read("a.manifest").lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let text = read(words[1]);
        let mut open = false;
        let mut lines = text.lines().filter(|line| !line.starts_with('#'));
        while let Some(count) = lines.next() {
            let count: usize = count[1..].parse().expect("the count of arguments");
            let arguments: Vec<&str> =
                (0..count).map(|_| (lines.next(), lines.next().expect("one")).1).collect();
            match arguments[..] {
                ["MULTI"] => open = true,
                ["EXEC"] => open = false,
                _ => numbers.push(arguments[1].parse().expect("a number")),
            }
        }
        assert!(!open, "half a transaction");
    }
    numbers
}
