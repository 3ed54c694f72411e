//! The template of all pages, with their one style sheet.

use maud::{DOCTYPE, Html, html};

const STYLE: &str = include_str!("page.css");
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// What differs from page to page.
pub struct Page<'a> {
    /// What the browser's tab says.
    pub title: &'a str,
    /// The line above the heading, which says what has made the page.
    pub context: Html,
    /// The heading.
    pub heading: Html,
    /// All that follows the heading.
    pub content: Html,
}

impl Page<'_> {
    /// The page as a file in which no script can run.
    pub fn render(&self) -> String {
        self.render_with(None)
    }

    pub(super) fn render_with(&self, script: Option<&'static str>) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="generator" content="squall";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta http-equiv="Content-Security-Policy"
                        content={ (POLICY) @if script.is_some() { "; script-src 'unsafe-inline'" } };
                    link rel="icon" href="data:,";
                    title { (self.title) }
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body {
                    header { p.context { (self.context) } h1 { (self.heading) } }
                    main { (self.content) }
                    @if let Some(code) = script {
                        script type="module" { (Html::from_already_escaped(code.to_owned())) }
                    }
                }
            }
        };
        page.into_string() + "\n"
    }
}
