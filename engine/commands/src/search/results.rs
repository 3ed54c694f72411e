//! The reply of FT.SEARCH: in RESP2 one array of all that is known of the documents, in RESP3 a map with a map for each.

use serde::{Deserialize, Serialize};
use squall_resp::Reply;
use squall_search::aggregate::Rows;
use squall_search::execute::{Explanation, Found, Warnings};
use squall_search::query::Query;
use squall_search::schema::FieldKind;
use squall_search::text::Language;
use squall_search::{
    Fields, Index, IndexView, JsonForm, Meter, Property, Result, SoughtWords, Value, format_number,
};
use squall_store::document::Document;

use super::options::SearchOptions;
use super::query::Replier;

/// What the fields of a document may take beyond its own size, without paying.
const FREE_DOCUMENT_BYTES: usize = 1024;

/// All that the reply may say of a document.
#[derive(Serialize, Deserialize)]
pub(super) struct ShownDocument {
    key: Vec<u8>,
    pub score: f64,
    explanation: Explanation,
    pub distance: f64,
    pub sort_key: Value,
    payload: Option<Vec<u8>>,
    fields: Fields,
}

struct Results<'a> {
    index: &'a Index,
    /// The words to mark, if any are.
    sought: Option<SoughtWords>,
    found: &'a Found,
    options: &'a SearchOptions,
    /// Where the fields to return are, with what they are called.
    sources: Option<Vec<(Vec<u8>, ShownField)>>,
}

enum ShownField {
    Document(Property),
    Distance(Vec<u8>),
    Key,
}

pub(super) fn shown_documents(
    view: &IndexView<'_>,
    query: &Query,
    mut found: Found,
    options: &SearchOptions,
) -> Result<Vec<ShownDocument>> {
    let (index, shown, hits) = (view.index, &options.shown, std::mem::take(&mut found.hits));
    let sources = shown.fields.as_ref().map(|fields| {
        fields.iter().map(|(field, name)| (name.clone(), shown_field(index, &found, field))).collect()
    });
    let sought = shown.marks_words().then(|| SoughtWords::of(index, query, options.common.request.language));
    let results = Results { index, sought, found: &found, options, sources };
    let explanations = match shown.explanations {
        true => view.explain_scores(
            query,
            &options.common.request,
            hits.iter().map(|hit| hit.found.document).collect(),
        )?,
        false => Vec::new(),
    };
    let mut explanations = explanations.into_iter();
    // What was found before a timeout is shown. Otherwise loading counts for the timeout, too.
    let is_in_time = |_: &_| found.warnings.has_timed_out || !view.meter.has_timed_out();
    let documents = hits.into_iter().take_while(is_in_time).map(|hit| {
        let number = hit.found.document;
        let stored = (!shown.no_content || shown.payloads).then(|| view.stored_to_show(number)).flatten();
        let content = stored.as_ref().map(|stored| view.read(stored));
        let fields =
            content.filter(|_| !shown.no_content).map(|content| results.fields(view, number, &content));
        let fields = fields.transpose()?.unwrap_or_default();
        let bytes: usize = fields.iter().map(|(_, value)| value.size()).sum();
        view.meter.spend(20 * (1 + fields.len()) + bytes / 16);
        Ok(ShownDocument {
            key: index.documents.key(hit.found.document).to_vec(),
            score: hit.found.score,
            explanation: explanations.next().unwrap_or_default(),
            distance: hit.found.distance,
            sort_key: hit.key,
            payload: content
                .filter(|_| shown.payloads)
                .and_then(|content| content.payload(&index.definition)),
            fields: results.marked(fields, number, view.meter)?,
        })
    });
    documents.collect()
}

pub(super) fn reply_found(to: &mut Replier<'_, '_>, best: Best, options: &SearchOptions) {
    let (reply, shown) = (&mut *to.reply, &options.shown);
    let form = options.common.form();
    let each = 1 + [shown.scores, shown.payloads, shown.sort_keys, !shown.no_content]
        .into_iter()
        .filter(|flag| *flag)
        .count();
    let is_map = reply.is_resp3();
    let name = |reply: &mut Reply<'_>, name| {
        if is_map {
            reply.simple(name)
        }
    };
    if is_map {
        begin_results(reply, best.total, best.documents.len(), form);
    } else {
        reply.array(1 + each * best.documents.len());
        reply.integer(best.total as i64);
    }
    for document in best.documents {
        to.meter.spend(10 * (1 + document.fields.len()));
        if is_map {
            reply.map(each + 1);
        }
        name(reply, "id");
        reply.bulk(&document.key);
        if shown.scores {
            name(reply, "score");
            reply_score(reply, &document, shown.explanations);
        }
        if shown.payloads {
            name(reply, "payload");
            match &document.payload {
                Some(payload) => reply.bulk(payload),
                None => reply.null(),
            }
        }
        if shown.sort_keys {
            name(reply, "sortkey");
            reply_sort_key(reply, &document.sort_key);
        }
        if !shown.no_content {
            name(reply, "extra_attributes");
            reply_fields(reply, &document.fields, form);
        }
        if is_map {
            reply.simple("values");
            reply.array(0);
        }
    }
    if is_map {
        end_results(reply, best.warnings);
    }
}

fn reply_score(reply: &mut Reply<'_>, document: &ShownDocument, explains: bool) {
    if !explains {
        return reply.double(document.score);
    }
    reply.array(2);
    reply.double(document.score);
    // A line with others below it is a pair of itself and the list of those.
    let lines = &document.explanation;
    for (place, (depth, line)) in lines.iter().enumerate() {
        let below = lines[place + 1..].iter().take_while(|(other, _)| other > depth);
        let children = below.filter(|(other, _)| other - 1 == *depth).count();
        if children > 0 {
            reply.array(2);
        }
        reply_name(reply, line.as_bytes());
        if children > 0 {
            reply.array(children);
        }
    }
    if lines.is_empty() {
        reply.null();
    }
}

pub(super) fn reply_fields(reply: &mut Reply<'_>, fields: &Fields, form: JsonForm) {
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk(name);
        reply_value(reply, value, form);
    }
}

pub(super) fn reply_value(reply: &mut Reply<'_>, value: &Value, form: JsonForm) {
    let expands = form == JsonForm::Expanded;
    match value {
        Value::Missing | Value::Null => reply.null(),
        Value::Number(number) if expands && *number as i64 as f64 == *number => reply.integer(*number as i64),
        Value::Number(number) if expands => reply.double(*number),
        Value::Number(number) => reply.bulk_str(&format_number(*number)),
        Value::Text(text) => reply.bulk(text),
        Value::List(values) => {
            reply.array(values.len());
            values.iter().for_each(|value| reply_value(reply, value, form));
        }
        Value::Map(fields) => reply_fields(reply, fields, form),
        Value::Json(matches) => {
            let text = expands.then(|| std::str::from_utf8(&matches.printed).ok()).flatten();
            match text.and_then(|text| Document::parse_whole(text).ok()) {
                Some(document) => squall_module_commands::json::reply_expanded(reply, document.value()),
                None => reply.bulk(&matches.printed),
            }
        }
    }
}

/// A text that a client has chosen, such as a name. RediSearch sends it as a simple string, which cannot hold a line break.
pub(super) fn reply_name(reply: &mut Reply<'_>, name: &[u8]) {
    if name.contains(&b'\r') || name.contains(&b'\n') { reply.bulk(name) } else { reply.simple_bytes(name) }
}

pub(super) fn reply_sort_key(reply: &mut Reply<'_>, key: &Value) {
    match key {
        Value::Number(number) => reply.bulk_str(&format!("#{}", format_number(*number))),
        Value::Text(text) => reply.bulk(&[b"$", text.as_slice()].concat()),
        _ => reply.null(),
    }
}

/// Where a field is that a query names: by the schema, by the query, or by the document itself.
fn shown_field(index: &Index, found: &Found, name: &[u8]) -> ShownField {
    if found.distances.names().any(|known| known == name) {
        return ShownField::Distance(name.to_vec());
    }
    match name {
        b"__key" if index.definition.field(name).is_none() => ShownField::Key,
        _ => ShownField::Document(index.definition.property(name)),
    }
}

impl Results<'_> {
    /// What is shown of a document.
    fn fields(
        &self,
        view: &IndexView<'_>,
        number: u32,
        content: &squall_search::index::DocumentView<'_>,
    ) -> Result<Fields> {
        let (definition, form) = (&self.index.definition, self.options.common.form());
        let distance =
            |name: &[u8]| self.found.distances.get(name, number).map_or(Value::Missing, Value::Number);
        let mut fields: Fields = match &self.sources {
            Some(sources) => {
                let value = |field: &ShownField| match field {
                    ShownField::Document(property) => view.named_value(number, content, property, form),
                    ShownField::Distance(name) => Ok(distance(name)),
                    ShownField::Key => Ok(Value::text(self.index.documents.key(number))),
                };
                view.meter.budget.add_bytes(FREE_DOCUMENT_BYTES);
                let paid = |(name, field): &(Vec<u8>, ShownField)| {
                    let value = value(field)?;
                    view.meter.spend(5 + value.size() / 64);
                    if value != Value::Missing {
                        view.meter.budget.spend_bytes(name.len() + value.size())?;
                    }
                    Ok((name.clone(), value))
                };
                sources.iter().map(paid).collect::<Result<_>>()?
            }
            None => {
                // What the query has computed or sorted by comes first.
                let mut first: Fields =
                    self.found.distances.names().map(|name| (name.to_vec(), distance(name))).collect();
                if let Some((name, _)) = &self.options.sort_by
                    && let Some(field) = definition.field(name)
                {
                    let value = match definition.fields[field].is_sortable && form == JsonForm::First {
                        true => view.sort_key(field, number),
                        false => view.named_value(number, content, &definition.property(name), form)?,
                    };
                    first.push((name.clone(), value));
                }
                let mut all = content.all(definition, form);
                if first.is_empty() {
                    return Ok(all);
                }
                for (name, value) in &mut first {
                    let own = all.iter().position(|(own, _)| own == name).map(|place| all.remove(place).1);
                    if let Some(own) = own.filter(|_| self.found.distances.names().all(|known| known != name))
                    {
                        *value = own;
                    }
                }
                first.extend(all);
                first
            }
        };
        fields.retain(|(_, value)| *value != Value::Missing);
        Ok(fields)
    }

    /// Marks the words of the query, and leaves out what is far from them.
    fn marked(&self, mut fields: Fields, document: u32, meter: &Meter<'_>) -> Result<Fields> {
        let Some(sought) = &self.sought else { return Ok(fields) };
        let language: Language = self.index.documents.language(document);
        let definition = &self.index.definition;
        let is_text = |name: &[u8]| {
            let field = definition.field(name).map(|field| &definition.fields[field].kind);
            matches!(field, Some(FieldKind::Text(_)))
        };
        let shown = &self.options.shown;
        for (name, value) in &mut fields {
            let Value::Text(value) = value else { continue };
            meter.spend(shown.highlight.len() + shown.summary.len());
            let (marks, summary) = (
                clause_for(&shown.highlight, name, is_text(name)),
                clause_for(&shown.summary, name, is_text(name)),
            );
            let marked = match (summary, marks) {
                (Some(summary), _) => sought.summarize(self.index, value, language, summary, marks, meter)?,
                (None, Some(marks)) => sought.highlight(self.index, value, language, marks, meter)?,
                (None, None) => continue,
            };
            meter.budget.spend_bytes(marked.len().saturating_sub(value.len()))?;
            *value = marked;
        }
        Ok(fields)
    }
}

/// The last clause that names a field, or else the last one for all texts.
fn clause_for<'c, T>(clauses: &'c [(Vec<Vec<u8>>, T)], name: &Vec<u8>, is_text: bool) -> Option<&'c T> {
    let for_all = || clauses.iter().rfind(|(fields, _)| is_text && fields.is_empty());
    clauses.iter().rfind(|(fields, _)| fields.contains(name)).or_else(for_all).map(|(_, clause)| clause)
}

/// The start of a reply in RESP3: as many documents follow.
pub(super) fn begin_results(reply: &mut Reply<'_>, total: usize, shown: usize, form: JsonForm) {
    reply.map(5);
    reply.simple("attributes");
    reply.array(0);
    reply.simple("total_results");
    reply.integer(total as i64);
    reply.simple("format");
    reply.simple(if form == JsonForm::Expanded { "EXPAND" } else { "STRING" });
    reply.simple("results");
    reply.array(shown);
}

pub(super) fn end_results(reply: &mut Reply<'_>, warnings: Warnings) {
    reply.simple("warning");
    reply.array(warnings.texts().len());
    warnings.texts().into_iter().for_each(|text| reply.simple(text));
}

/// The best documents of a shard, or of all.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Best {
    pub total: usize,
    pub documents: Vec<ShownDocument>,
    pub warnings: Warnings,
    pub(super) score_max: f64,
    /// The documents are those that the client has asked for.
    pub(super) is_final: bool,
}

/// Takes up to `count` rows. Only the first reply of a cursor has their total number.
pub(super) fn reply_rows(reply: &mut Reply<'_>, rows: &mut Rows, count: usize, meter: &Meter<'_>) {
    let (total, count, form) = (std::mem::take(&mut rows.total), count.min(rows.rows.len()), rows.form);
    let each = 1 + usize::from(rows.sort_column.is_some());
    let shown = meter.each(50, rows.rows.by_ref().take(count)).map(|row| {
        (rows.sort_column.map(|column| row.value(column).plain().clone()), row.shown(&rows.columns))
    });
    if !reply.is_resp3() {
        reply.array(1 + each * count);
        reply.integer(total as i64);
        for (sort_key, fields) in shown {
            sort_key.iter().for_each(|key| reply_sort_key(reply, key));
            reply_fields(reply, &fields, form);
        }
        return;
    }
    begin_results(reply, total, count, form);
    for (sort_key, fields) in shown {
        reply.map(each + 1);
        if let Some(key) = &sort_key {
            reply.simple("sortkey");
            reply_sort_key(reply, key);
        }
        reply.simple("extra_attributes");
        reply_fields(reply, &fields, form);
        reply.simple("values");
        reply.array(0);
    }
    end_results(reply, rows.warnings);
}
