-- SPDX-License-Identifier: Apache-2.0
-- Decides the grace period when a daemon opens a primary. The default is a full one. It is shorter only where the facts
-- prove where the data has been. tests/e2e/stores/grace_rule_test.py has the table of cases.

-- Times are ms by the server's clock. `facts` has:
--   now, span      the time, and the longest lease
--   marker         whose marker the data has: 'same' (this incarnation's), 'other' or 'none'
--   grace, early   the stored end of the grace period, and whether it may end early
--   opened_at      when this incarnation's latest grace period began
--   doubt          why the server is not a promoted, up-to-date replica ('other') or not new and intact ('none'), or why it
--                  may not have been the primary throughout ('same'); nil if there is no such reason
--   uptime         of the server ('none'), or of one that has restarted and never had a replica ('other', for a new daemon)
--   raised_by      by how much this daemon raises the longest lease that the running grace period has to cover
--   origin         the daemon's last marker: 'new' (it has none), 'here' (of this incarnation), 'parent' (the one that the
--                  data had when this server was promoted) or 'elsewhere'
--   left_at        when it last wrote under that marker
--   holds_until    when the last lease that it granted or renewed ends
--   registered     whether the data has its current registry entry
--   same_clock     whether this server's clock agrees with that of the daemon's last one
--   missed_reset   whether the promoted data lacks a reset of the replica list that this daemon made
--   no_grace       the operator's word that no lock is in use
-- Returns the end of the grace period, whether it may end early, and the reason.
return function(facts)
  local now, full = facts.now, facts.now + facts.span
  local grace, early = facts.grace, facts.early and facts.grace > now
  local why = grace > now and 'data may have been lost' or 'same incarnation'

  local function pause_until(ends, reason)
    if ends > now and (early or ends > grace) then grace, early, why = math.max(grace, ends), false, reason end
  end

  if facts.marker == 'other' and facts.uptime then
    grace, early = math.max(grace, facts.uptime >= facts.span and 0 or full - facts.uptime), false
    why = grace > now and 'the server restarted less than --max-lease ago' or 'the server restarted over --max-lease ago'
  elseif facts.marker == 'other' then
    local doubt = facts.doubt or facts.grace > now and 'the previous primary was still in a grace period'
    grace, early = full, not doubt
    why = doubt and 'the primary has changed, and ' .. doubt or 'a replica was promoted; this may end early'
  elseif facts.marker == 'none' and facts.origin ~= 'new' then
    grace, early = full, false
    why = facts.origin == 'here' and 'the data was flushed or lost (no marker)' or 'this daemon last used another server'
  elseif facts.marker == 'none' and facts.doubt then
    grace, early, why = full, false, 'no marker, and ' .. facts.doubt
  elseif facts.marker == 'none' then
    grace, early = facts.uptime >= facts.span and 0 or full - facts.uptime, false
    why = grace == 0 and 'new to this server' or 'the server started less than --max-lease ago'
  elseif facts.doubt then
    pause_until(full, facts.doubt)
  elseif facts.raised_by > 0 and grace > 0 then
    pause_until(grace + facts.raised_by, 'a daemon has a greater --max-lease')
  end

  if facts.origin == 'parent' or facts.origin == 'elsewhere' then
    -- The other primary may have granted locks until this one took over. If this one is the older, that is until now.
    local replaced_at = facts.marker == 'same' and facts.opened_at > facts.left_at and facts.opened_at or now
    if facts.origin == 'elsewhere' then
      pause_until(replaced_at + facts.span, 'this daemon last used another server, whose writes this one lacks')
    elseif facts.missed_reset then
      pause_until(replaced_at + facts.span, 'the promoted replica does not know every daemon')
    elseif early and not facts.same_clock then
      -- Only a daemon that used the parent can end the grace period, so a new one need not know.
      pause_until(replaced_at + facts.span, 'the primary has changed, and its clock differs or it is too slow to compare')
    end
    if not (early and facts.registered) then pause_until(facts.holds_until, 'this daemon last used another server') end
  end

  if facts.no_grace and grace > now then return 0, false, 'skipped by --no-grace' end
  return grace, early, why
end
