//! What a member tells about its group: to commands, to INFO, and to clients that subscribe to
//! its `events` as they would at a Sentinel.

use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;
use squall_commands::group::{GroupMember, GroupView, MemberState};
use squall_commands::node_status::GroupService;
use squall_group::{Address, MemberStatus};

use super::{GroupPart, GroupState, Line};

impl GroupPart {
    /// Updates the engine's view of the group, and publishes the events that follow from its changes.
    pub fn publish(&mut self, engine: &mut Engine) {
        let Some(state) = self.running_mut() else { return };
        let group = &state.group;
        let me = group.me();
        let primary = group.primary().map(|member| member.id);
        let members = group.members();
        // Lag is measured from the primary's offset, or from the greatest one if that is unknown.
        let leader = members.iter().find(|member| Some(member.member.id) == primary);
        let offsets = members.iter().filter_map(|member| member.offset);
        let end = leader.and_then(|leader| leader.offset).or(offsets.max()).unwrap_or(0);
        let member = |status: &MemberStatus| GroupMember {
            id: status.member.id.0,
            host: status.member.address.host.clone(),
            port: status.member.address.port,
            is_primary: Some(status.member.id) == primary,
            is_me: status.member.id == me,
            state: match status.state {
                squall_group::MemberState::Online => MemberState::Online,
                squall_group::MemberState::WithoutVote => MemberState::Syncing,
                squall_group::MemberState::Stalled => MemberState::Stalled,
                squall_group::MemberState::Silent => MemberState::Silent,
                squall_group::MemberState::Unknown => MemberState::Unknown,
            },
            lag_bytes: status.offset.map(|offset| end.saturating_sub(offset)),
        };
        let texts = |addresses: &[Address]| addresses.iter().map(Address::to_string).collect();
        let view = GroupView {
            members: members.iter().map(member).collect(),
            term: group.term().0,
            joining: texts(group.joining()),
            awaited: texts(group.awaited()),
            is_stalled: group.has_stalled_commit() || group.is_primary() && group.has_stalled_log(),
            // Reads at a replica wait for the same commit.
            has_overdue_commit: group.has_overdue_commit(),
        };
        engine.group_view = view;
        state.announced.update(engine);
    }
}

/// The lines about the group in INFO's section about replication.
pub(crate) fn info(engine: &Engine, state: Option<&GroupState>, text: &mut String) {
    let Some(service) = &engine.node_status.group else { return };
    let view = &engine.group_view;
    let mut fields = InfoFields(text);
    let summary = match service {
        GroupService::Removed if state.is_some_and(|state| state.group.overruled_by().is_some()) => {
            "overruled"
        }
        GroupService::Removed => "removed",
        _ if view.is_stalled => "stalled",
        _ if view.has_primary() => "ok",
        _ => "no-primary",
    };
    fields.add("group_name", engine.config.group_name.as_str());
    fields.add("group_state", summary);
    fields.add("group_term", view.term);
    fields.add("group_members", view.members.len());
    fields.add("group_members_online", view.online());
    for (number, member) in view.members.iter().enumerate() {
        let GroupMember { id, host, port, is_primary, state, lag_bytes, .. } = member;
        let role = if *is_primary { "primary" } else { "replica" };
        let state = state.name();
        let lag = lag_bytes.map_or(-1, |lag| lag as i64);
        let line = format!("number={id},address={host}:{port},role={role},state={state},lag={lag}");
        fields.add(&format!("group_member{number}"), line);
    }
    for (name, addresses) in [("group_joining", &view.joining), ("group_awaited", &view.awaited)] {
        if !addresses.is_empty() {
            fields.add(name, addresses.join(","));
        }
    }
    if let Some(state) = state {
        info_for_operator(engine, state, &mut fields);
    }
}

/// The fields that ask an operator to act.
fn info_for_operator(engine: &Engine, state: &GroupState, fields: &mut InfoFields<'_>) {
    let GroupState { group, logins, line, .. } = state;
    if let Ok(survivor) = group.best_survivor() {
        match group.objection_to_recovery() {
            Some(objection) => fields.add("group_recovery_objection", objection),
            None => fields.add("group_best_survivor", survivor.to_string()),
        }
    }
    if let Some((own, seat)) = group.own_address().zip(group.moved_from()) {
        fields.add("group_moved", format!("from={seat},to={own}"));
    }
    // In a cluster that runs itself, the manager supplies the line.
    if !engine.config.cluster_groups
        && let Some(addresses) = group.line_to_configure(*line == Line::Missing)
    {
        fields.add("group_line_needed", Vec::from_iter(addresses.iter().map(Address::to_string)).join(" "));
    }
    for (number, refusal) in logins.refusals.iter().enumerate() {
        fields.add(&format!("group_refused_login{number}"), format!("{} {}", refusal.address, refusal.cause));
    }
    let conflicts = [("overruled", group.overruled_by()), ("second-group", group.second_group())];
    for (number, (kind, other)) in
        conflicts.iter().filter_map(|(kind, other)| Some((kind, (*other)?))).enumerate()
    {
        fields.add(&format!("conflict{number}"), format!("kind={kind},with={other}"));
    }
}
