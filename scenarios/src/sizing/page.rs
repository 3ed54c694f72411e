//! The page of `squall size`: each answer with its settings, and the runs behind it.

use maud::html;
use squall_sim::page::with_code_spans;

use super::Sizing;
use crate::study::page::layout;

impl Sizing {
    /// `command` repeats the runs, and `file` is the text of the scenario.
    pub fn to_page(&self, command: &str, file: &str) -> String {
        let content = html! {
            @for answer in &self.answers {
                section.card.answer {
                    h2 { (answer.question) }
                    p.headline.bad[answer.doubt.is_some()] { (answer.headline) }
                    p { (with_code_spans(&answer.details.join(" "))) }
                    @if !answer.settings.is_empty() { pre { code { (answer.settings.join("\n")) } } }
                    @for search in &answer.searches {
                        details {
                            summary { (search.trials.len()) " values of " (search.range.place) " were played" }
                            (search.to_html_table())
                        }
                    }
                }
            }
            p {
                "The figures come from simulated runs of a scaled model, and " code { (command) } " repeats them. "
                "They are only as good as what the scenario assumes, and hold for no larger bursts than it names."
            }
            details { summary { "The scenario, with what was measured and what assumed" } pre { (file) } }
        };
        layout(&self.title, "size", &self.load, &content)
    }
}
