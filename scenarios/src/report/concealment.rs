//! Hides the values of the user's variables in a report, wherever it quotes what programs have sent or received. The
//! checkers need the real traffic, so this comes last. A program's output is hidden earlier, since it goes into the trace.

use serde_json::Value;
use squall_runner::run::replay::Replayed;
use squall_scenario_format::file::Scenario;

use super::Report;
use super::signature::Signature;

impl Report {
    pub(crate) fn without_secrets(mut self, scenario: &Scenario) -> Report {
        let secrets = scenario.secrets();
        if secrets.is_empty() {
            return self;
        }
        let mut texts = vec![&mut self.story];
        for failure in &mut self.failures {
            let hidden = secrets.hide(&failure.text);
            // A signature may have only a part of a secret, which would not be recognised there.
            let quoting = Signature::of_text(&failure.text);
            for signature in failure.signatures.iter_mut().filter(|signature| **signature == quoting) {
                *signature = Signature::of_text(&hidden);
            }
            failure.text = hidden;
            texts.extend(failure.signatures.iter_mut().map(|signature| &mut signature.text));
        }
        texts.extend(self.harm.iter_mut().map(|harm| &mut harm.text));
        texts.extend(self.halt.iter_mut().map(|halt| &mut halt.text));
        texts.extend(self.differences.iter_mut().map(|difference| &mut difference.text));
        texts.extend(self.untested.iter_mut().chain(&mut self.doubts));
        if let Some(Replayed::Differs(difference)) = &mut self.replayed {
            texts.push(difference);
        }
        let findings = &mut self.measures.findings;
        for program in &mut findings.programs {
            texts.extend(program.not_judged.iter_mut().chain(&mut program.never_served));
        }
        for anomaly in &mut findings.anomalies {
            texts.push(&mut anomaly.title);
            texts.extend(anomaly.steps.iter_mut().map(|step| &mut step.text));
        }
        self.page_data.iter_mut().for_each(|data| add_texts(data, &mut texts));
        for text in texts {
            *text = secrets.hide(text);
        }
        self
    }
}

fn add_texts<'a>(data: &'a mut Value, texts: &mut Vec<&'a mut String>) {
    match data {
        Value::String(text) => texts.push(text),
        Value::Array(items) => items.iter_mut().for_each(|item| add_texts(item, texts)),
        Value::Object(fields) => fields.values_mut().for_each(|field| add_texts(field, texts)),
        _ => {}
    }
}
