-- Changes that no trigger records, on MariaDB and MySQL (mariadb.sql).
--
-- These servers do not tell which tables a transaction has written, but they count the rows.  The records of a branch
-- account for its changes to enrolled tables and for the writes of our triggers.  What remains is a surplus:
--
--     no surplus     everything is recorded, whatever the statements were
--     a surplus      something else was written.  The branch is marked, unless the statements explain the surplus and
--                    none of them can reach a table that a rollback should restore
--
-- Cascades are not counted.  Triggers refuse those that they know (mariadb_cascade.sql); assent_at_compare_keys() finds
-- the others.  A marked branch has `calls` -1, and gets state 8 when it is rolled back.
--
-- The count runs from assent_at_enter() to the check.  For earlier writes see assent_at_assess_earlier_work(), and for later
-- ones assent_at_end_check().  assent_at_weigh_assumptions() has what the server cannot tell.
--
-- Is this a table whose changes no trigger records, although a rollback should undo them?  Guard rows and DTM's barrier are
-- meant to stay, and so are the rows of a table whose comment says so.
create or replace function assent_at_is_unrecorded(s varchar(64) charset utf8mb4, t varchar(64) charset utf8mb4) returns bool
reads sql data
begin
    declare n, found int;
    select max(id) into n from assent_at_enrolled where tbl = if(@@lower_case_table_names = 1, lower(t), t) and s = database();
    if case when left(t, 10) = 'assent_at_' or t = 'assent_database' then true
            when n is not null then assent_at_has_triggers(t, n) end then
        return false;
    end if;
    select count(*) into found from information_schema.tables where table_schema = s and table_name = t
        and table_type in ('BASE TABLE', 'SYSTEM VERSIONED') and table_comment not like '%assent:no-rollback%';
    if found then
        select sum(column_name in ('xid', 'branch', 'state', 'token')) < 4 and sum(column_name in ('gid', 'branch_id', 'barrier_id')) < 3
            into found from information_schema.columns where table_schema = s and table_name = t;
    end if;
    return found;
end
--//
-- The session's counters.  writes: attempts to insert, update or delete a row, in any table.  changes: those to update or
-- delete.  undone: statements and savepoints that were rolled back.  temporaries: the internal tables of queries, if their
-- rows are counted too.  On MariaDB, @assent_at_fired counts triggers, and assent_at_enter() has the same query.  On MySQL,
-- it sets @assent_at_savepoints for assent_at_count_engines().
create or replace procedure assent_at_read_counters(out writes bigint, out changes bigint, out undone bigint, out temporaries bigint)
reads sql data
    select sum(if(variable_name like 'HANDLER%E', variable_value, 0)),
           sum(if(variable_name in ('HANDLER_UPDATE', 'HANDLER_DELETE'), variable_value, 0)),
           sum(if(variable_name like '%ROLLBACK', variable_value, 0)), sum(if(variable_name like 'CREATED%', variable_value, 0))
--if mariadb
           , sum(if(variable_name like 'EXEC%', variable_value, 0)) into writes, changes, undone, temporaries, @assent_at_fired
        from information_schema.session_status where variable_name in ('EXECUTED_TRIGGERS',
--else
           , sum(if(variable_name like '%SAVEPOINT', variable_value, 0)) into writes, changes, undone, temporaries, @assent_at_savepoints
        from performance_schema.session_status where variable_name in ('CREATED_TMP_TABLES', 'HANDLER_SAVEPOINT',
--end
        'HANDLER_WRITE', 'HANDLER_UPDATE', 'HANDLER_DELETE', 'HANDLER_ROLLBACK', 'HANDLER_SAVEPOINT_ROLLBACK')
--//
-- Subtract from these two counters what branch `b` and its `records` account for at least.  They may account for `slack` more
-- writes; NULL: no bound is known.  This follows what assent_at_trigger() writes.  An update that changes nothing has a
-- record, but is usually not counted.
create or replace procedure assent_at_subtract_recorded(x varchar(128) charset utf8mb4, b varchar(128) charset utf8mb4,
    inout writes bigint, inout changes bigint, out records bigint, out slack bigint) reads sql data
--if mariadb
begin
    declare times text charset utf8mb4 default '`=(?:NULL|from_unixtime[(][0-9.]+[)]|''[0-9-]{10} [0-9:.]+'')';
    declare t varchar(64) charset utf8mb4;
    declare alone, partitioned, done bool default false;
    declare n, locks, inserts, deletes, unchanged, moves, first_seq, last_seq, refills bigint;
    -- A row that is changed again has first met its lock.  For `times` see assent_at_differ_in_time_only().
    declare changed_tables cursor for select (select e.tbl from assent_at_enrolled e where e.id = l.tbl), count(seq),
            sum(1 + ifnull(hash <> unhex(md5(concat(tbl, ' ', held_key))) and seq is not null, 0)),
            count(seq) - count(if(seq is null, null, old)), count(seq) - count(if(seq is null, null, new)), min(seq), max(seq),
            ifnull(sum(binary regexp_replace(old, times, '') = regexp_replace(new, times, '')), 0)
        from assent_at_lock l force index (xid) where xid = x and tbl > 0 and ifnull(branch = b, alone) group by tbl;
    declare continue handler for not found set done = true;
    select count(*) = 1 into alone from assent_at_branch force index (primary) where xid = x and state = 1;
    select count(*) into records from assent_at_undo where xid = x and branch = b; -- the oldest triggers write there
    set writes = writes - 1, slack = if(records = 0, 0, null); -- one is the row of the branch
    open changed_tables;
    each_table: loop
        fetch changed_tables into t, n, locks, inserts, deletes, first_seq, last_seq, unchanged;
        if done then
            leave each_table;
        end if;
        set moves = least(inserts, deletes); -- at most: an update of the key has two records
        set records = records + n, writes = writes - (n - unchanged - moves) - locks, changes = changes - (n - inserts - unchanged);
        if writes > 0 then
            -- The rows of a partitioned table count twice, and the sequence writes its row whenever its cache is empty.
            select count(*) into partitioned from information_schema.tables
                where table_schema = database() and table_name = t and create_options like '%partitioned%';
            select ifnull(floor((last_seq - start_value) / cache_size) - floor((first_seq - 1 - start_value) / cache_size), 0)
                into refills from assent_at_seq;
            set writes = writes - partitioned * (n - unchanged - moves), changes = changes - partitioned * (n - inserts - unchanged);
            set slack = slack + (1 + partitioned) * unchanged + 4 * moves + refills + if(alone, 0, inserts + deletes);
        end if;
    end loop;
end
--else
begin
    declare alone bool;
    declare inserts, unchanged, moves, locks, met bigint;
    select count(*) = 1 into alone from assent_at_branch force index (primary) where xid = x and state = 1;
    select count(*), count(*) - count(old), ifnull(sum(old = new), 0), ifnull(sum(old_key <> new_key), 0)
        into records, inserts, unchanged, moves from assent_at_undo where xid = x and branch = b;
    -- Locks do not tell their branch.  Meeting one again takes an attempt to insert it and an update.
    select count(*), ifnull(sum(calls - 1), 0) into locks, met from assent_at_lock force index (xid) where xid = x and tbl > 0 and alone;
    set writes = writes - 1 - (2 * records - unchanged) - locks - 2 * met, changes = changes - (records - inserts - unchanged) - met;
    set slack = if(alone or records = 0, unchanged + moves, null); -- a row may move to another partition
end
--end
--//
-- The bodies of the user's triggers on a table, for the events whose initials are in `events`.
create or replace procedure assent_at_read_triggers(s varchar(64) charset utf8mb4, t varchar(64) charset utf8mb4,
    events varchar(9) charset utf8mb4, inout bodies longtext charset utf8mb4) reads sql data
begin
    set group_concat_max_len = 16777216;
    select nullif(concat_ws('\n;', bodies, group_concat(convert(action_statement using utf8mb4) separator '\n;')), '') into bodies
        from information_schema.triggers where event_object_schema = s and event_object_table = t
        and trigger_name not like 'assent\_at\_%' and lower(event_manipulation) regexp concat('(^|,)[-', events, ']');
end
--//
-- What may the statements write, through any procedure, function, view or trigger?  This errs towards too much: every table
-- that an UPDATE or DELETE joins counts, unless the counters show `only_inserts`, and with `any_function` so do the
-- functions that the statements do not name.  Triggers count unless the counters show `no_triggers`.
--   target     a table without records that a rollback should restore; '' if its name is not known
--   direct     one of the statements has it as its target
--   allowed    they can add to the counters without harm: in a table that need not be restored, or by a duplicate key.
--              1: by inserts alone; 2: also by updates and deletes
--   seen       what they reach, as `<verb name>` for each table
create or replace procedure assent_at_trace_writes(statements longtext charset utf8mb4, any_function bool, only_inserts bool,
    no_triggers bool, out target varchar(64) charset utf8mb4, out direct bool, out allowed int,
    out seen longtext charset utf8mb4 collate utf8mb4_nopad_bin) reads sql data
search: begin
    declare part text charset utf8mb4 default '(?:`[^`]+`|[\\w$]+)';
    declare name text charset utf8mb4 default concat(part, '(?:\\s*[.]\\s*', part, ')?');
    declare pattern text charset utf8mb4 default concat('(?i)\\b(?:(?:insert|replace|into\\s+table|call)\\b',
        '(?:\\s+(?:low_priority|delayed|high_priority|ignore|into)\\b)*+\\s*', name,
        '|update\\b(?:`[^`]*`|[^;])*?(?=\\bset\\b|;)|delete\\b(?:`[^`]*`|[^;(])*?(?:[(][^;]*|(?=\\bwhere\\b|;)))');
    declare noise text charset utf8mb4 default concat('(?si)(`[^`]*`)|''(?:[^''\\\\]++|\\\\.)*+''(?![a-z])|"(?:[^"\\\\]++|\\\\.)*+"|',
        '/[*](?!M?!).*?[*]/|(?:--\\s|#)[^\\n]*|\\b(?:for|key)\\s+update\\b');
    declare functions, more, head, word, body longtext charset utf8mb4;
    declare verb, kind varchar(64) charset utf8mb4;
    declare s, t varchar(64) charset utf8mb4;
    declare depth, place, found int default 0;
    declare x varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_xid;
    declare named bool default true;
    declare recorded, is_table, exempt, plain_inserts, has_handler bool default false;
    set group_concat_max_len = 16777216, direct = false, allowed = false, seen = '';
    select group_concat(convert(routine_name using utf8mb4) separator ' ') into functions from information_schema.routines
        where routine_schema = database() and routine_type = 'FUNCTION' and routine_name not like 'assent\_at\_%';
    while statements is not null do
--if mariadb
        set body = regexp_replace(regexp_replace(statements, '"([\\w$]+)"', ' \\1 '), noise, '\\1 '); -- ANSI_QUOTES first
--else
        set body = regexp_replace(regexp_replace(statements, '"([\\w$]+)"', ' $1 '), noise, '$1 ');
--end
        -- Where a string ends can depend on the SQL mode, and the catalog shows routines without their escapes.
        set statements = concat(body, ';', if(locate('''', body) or locate('\\''', statements), concat(statements, ';'), '')), more = null;
        set plain_inserts = statements regexp '(?i)\\b(values?|select)\\b' and not statements regexp '(?i)\\bduplicate\\b';
        set has_handler = has_handler or named and statements regexp '(?i)\\bhandler\\s+for\\s++(?!not\\s+found\\s+\\w)';
        if named and statements regexp '(?i)(?<![.`])\\bexecute\\s|(^|;)\\s*use\\b' then
            set target = '';
        end if;
        -- The routines of other databases are not followed.
        if regexp_replace(replace(statements, '`', ''), concat('(?i)\\b(?:(?:insert|replace|ignore|into)\\s+[\\w$]+|\\Q',
                convert(database() using utf8mb4), '\\E)\\s*[.]'), ' ') regexp '[a-zA-Z_$][0-9]*\\s*[.]\\s*[\\w$]+\\s*[(]' then
            set target = '';
        end if;
        if functions is not null then
            select group_concat(convert(routine_definition using utf8mb4) separator '\n;'),
                   concat_ws(' ', seen, group_concat('<', convert(routine_name using utf8mb4), '>')),
                   max(routine_definition is null and routine_comment not like '%assent:no-rollback%') into more, seen, found
                from information_schema.routines where routine_schema = database() and routine_type = 'FUNCTION'
                and routine_name not like 'assent\_at\_%' and not locate(concat('<', convert(routine_name using utf8mb4), '>'), seen)
                and statements regexp concat('(?i)\\b\\Q', convert(routine_name using utf8mb4), '\\E\\b');
            set target = if(found, '', target); -- the server does not enforce READS SQL DATA
        end if;
        each_head: loop
            set head = regexp_substr(statements, pattern);
            if ifnull(head, '') = '' then
                leave each_head;
            end if;
            set statements = substring(statements, regexp_instr(statements, pattern) + char_length(head));
            set verb = lower(regexp_substr(head, '^\\w+')), place = 0, is_table = true;
            each_name: loop
                set word = regexp_substr(head, name);
                if ifnull(word, '') = '' then
                    leave each_name;
                end if;
                set head = substring(head, regexp_instr(head, name) + char_length(word));
                if lower(word) in (verb, 'low_priority', 'delayed', 'high_priority', 'quick', 'ignore', 'into', 'table', 'from', 'using',
                                   'inner', 'left', 'outer', 'join', 'on', 'as', 'and', 'select', 'where') then
                    set is_table = lower(word) in ('from', 'join') or is_table and lower(word) not in ('on', 'select', 'where');
                    iterate each_name;
                end if;
                set word = regexp_replace(replace(word, '`', ''), '\\s*[.]\\s*', '.'), place = place + 1;
                set t = substring_index(word, '.', -1), s = if(locate('.', word), substring_index(word, '.', 1), database());
                set word = concat('<', verb, ' ', word, '>'), body = null;
                -- If the user's AFTER trigger fails, ours does not fire, and a handler around the statement keeps the row.
                set target = if(has_handler and place = 1 and locate(concat('<after ', t, '>'), seen), '', target);
                if locate(word, seen) or left(t, 10) = 'assent_at_' then
                    iterate each_name;
                end if;
                set seen = concat(seen, word);
                if verb = 'call' then
                    select max(ifnull(convert(routine_definition using utf8mb4), if(routine_comment like '%assent:no-rollback%', '', null)))
                        into body from information_schema.routines
                        where routine_schema = database() and s = database() and routine_name = t and routine_type = 'PROCEDURE';
                    set target = if(body is null, '', target), allowed = if(named and body <=> '', 2, allowed), more = concat_ws('\n;', more, body);
                    iterate each_name;
                end if;
                -- Reading a table's triggers takes long, and its locks prove that it has ours.
                select exists (select 1 from assent_at_enrolled e straight_join assent_at_lock l force index (xid)
                               on l.xid = x and l.tbl = e.id where e.tbl = t and s = database()) into recorded;
                set kind = 'BASE TABLE', exempt = true;
                if not recorded then
                    select max(table_type), max(table_comment like '%assent:no-rollback%') into kind, exempt
                        from information_schema.tables where table_schema = s and table_name = t;
                end if;
                if kind is null and s <> database() and is_table then -- hidden from this account
                    set target = '';
                elseif kind = 'VIEW' then
                    select max(convert(view_definition using utf8mb4)) into body from information_schema.views
                        where table_schema = s and table_name = t;
                    set target = if(ifnull(body, '') = '', '', target);
                    set more = concat_ws('\n;', more, concat(if(verb = 'delete', 'delete ', 'update '), substring(body, locate(' from ', body))));
                    set only_inserts = only_inserts and verb in ('update', 'delete');
                    set allowed = if(named and verb in ('insert', 'replace'), 2, allowed);
                    iterate each_name;
                end if;
                set found = false;
                if not exempt then
                    select assent_at_is_unrecorded(s, t) into found;
                end if;
                if found and only_inserts and verb in ('update', 'delete') then
                    iterate each_name;
                elseif found then
                    set target = t, direct = depth = 0 and place = 1;
                    leave search;
                end if;
                select count(*) into found from assent_at_enrolled where tbl = t and s = database();
                if found and not recorded then
                    select not assent_at_is_log(t) into found;
                end if;
                if named and place = 1 and (not found or verb not in ('update', 'delete')) then
                    set allowed = greatest(allowed, if(verb = 'insert' and plain_inserts, 1, 2));
                end if;
                -- Its cascades are not counted.
                if not found and kind is not null and (verb in ('delete', 'replace') or not only_inserts) then
                    select if(count(*) > 0, '', target) into target from information_schema.referential_constraints r
                        where constraint_schema = s and referenced_table_name = t
                        and if(verb in ('delete', 'replace'), delete_rule, update_rule) not in ('RESTRICT', 'NO ACTION')
                        and if(referenced_table_name = t, assent_at_is_unrecorded(s, table_name)
                               or exists (select 1 from assent_at_enrolled e where binary e.tbl = r.table_name), false);
                    select concat_ws('\n;', more, group_concat(concat(
                            if(verb in ('delete', 'replace') and delete_rule = 'CASCADE', 'delete from ', 'update '),
                            assent_at_quote(constraint_schema), '.', assent_at_quote(table_name)) separator '\n;'))
                        into more from information_schema.referential_constraints
                        where constraint_schema = s and referenced_table_name = t
                        and if(verb in ('delete', 'replace'), delete_rule, update_rule) not in ('RESTRICT', 'NO ACTION');
                end if;
                if not no_triggers and kind is not null then
                    call assent_at_read_triggers(s, t, case verb when 'update' then 'u' when 'delete' then 'd' when 'insert' then 'iu'
                                                       else 'iud' end, body);
                    set target = if(body is not null and s <> database(), '', target), more = concat_ws('\n;', more, body);
                    if found and body is not null then
                        select concat(seen, if(count(*) > 0, concat('<after ', t, '>'), '')), if(count(*) > 0 and has_handler, '', target)
                            into seen, target from information_schema.triggers where event_object_schema = s
                            and event_object_table = t and action_timing = 'AFTER' and trigger_name not like 'assent\_at\_%';
                    end if;
                end if;
            end loop;
        end loop;
        set statements = nullif(more, ''), depth = depth + 1;
        if statements is null and any_function and named then
            set statements = functions, named = false;
        end if;
    end while;
end
--//
-- The bodies of the user's triggers that the recorded changes of `x` have fired; NULL: there are none.  `whose`:
--   any          for every event, also those that have not occurred
--   unchecked    in branches that have not passed assent_at_check()
--   rollback     in the rollback
create or replace procedure assent_at_read_fired_triggers(x varchar(128) charset utf8mb4, whose varchar(9) charset utf8mb4,
    out bodies longtext charset utf8mb4) reads sql data
begin
    declare t varchar(64) charset utf8mb4;
    declare events varchar(9) charset utf8mb4;
    declare changed_tables cursor for select e.tbl, group_concat(distinct u.op separator '') from assent_at_undo u
        join assent_at_enrolled e on e.id = u.tbl left join assent_at_branch g on g.xid = u.xid and g.branch = u.branch
        where u.xid = x and case whose when 'any' then true when 'rollback' then u.branch = '' else u.branch <> '' and g.calls > 0 end
        group by e.tbl;
    declare exit handler for not found begin end;
    open changed_tables;
    loop
        fetch changed_tables into t, events;
        -- On MariaDB the change of a key is recorded as a delete and an insert.
        call assent_at_read_triggers(database(), t, if(whose = 'any' or locate('i', events) and locate('d', events), 'iud', events), bodies);
    end loop;
end
--//
-- After a rollback: may the user's triggers have written a table that it does not restore?  The counters have answered
-- that for branches that were checked, and for the rollback unless assent_at_write_row() has set @assent_at_surplus.
create or replace procedure assent_at_find_trigger_target(x varchar(128) charset utf8mb4, out target varchar(64) charset utf8mb4)
reads sql data
begin
    declare bodies, more longtext charset utf8mb4;
    declare direct, allowed bool;
    call assent_at_read_fired_triggers(x, 'unchecked', bodies);
    if @assent_at_surplus then
        call assent_at_read_fired_triggers(x, 'rollback', more);
    end if;
    if bodies is not null or more is not null then
        call assent_at_trace_writes(concat_ws('\n;', bodies, more), false, false, false, target, direct, allowed, more);
    end if;
end
--//
-- Does a record delete its row, or change the column that begins with `cell` (,`name`=) in an image?  Images lack generated
-- columns.
create or replace function assent_at_changes_cell(old longtext charset utf8mb4, new longtext charset utf8mb4,
    cell text charset utf8mb4 collate utf8mb4_nopad_bin) returns bool deterministic
    return old is not null and (new is null or not locate(binary cell, binary concat(',', old))
        or binary substring_index(substring_index(concat(',', old), cell, -1), ',', 1)
           <> binary substring_index(substring_index(concat(',', new), cell, -1), ',', 1))
--//
-- Mark the open branches of `x`, or of all transactions (NULL), that have deleted a row of the enrolled table `n`
-- (`col` is NULL) or changed its column `col`.
create or replace procedure assent_at_mark_changes(x varchar(128) charset utf8mb4, n int, col varchar(64) charset utf8mb4)
modifies sql data
begin
    declare cell text charset utf8mb4 collate utf8mb4_nopad_bin default concat(',', assent_at_quote(col), '=');
    declare holder, b varchar(128) charset utf8mb4;
    declare branches cursor for select distinct xid, branch from (
            select xid, branch, old, new from assent_at_undo where tbl = n and (x is null or xid = x)
--if mariadb
            union all select xid, branch, old, new from assent_at_lock where tbl = n and (x is null or xid = x)
--end
        ) u where old is not null and case
--if mariadb
            when new is null then true -- its key may have changed instead
--end
            when new is null or col is null then new is null and col is null
            else assent_at_changes_cell(old, new, cell) end;
    declare exit handler for not found begin end;
    open branches;
    loop
        fetch branches into holder, b;
        update assent_at_branch force index (primary) set calls = -1 where xid = holder and branch = b and state = 1;
    end loop;
end
--//
-- Compare the cascading foreign keys that refer to enrolled tables with those that their triggers check.  The others are
-- newer than the triggers, or belong to another database.  Mark the branches of `x` that may have set one of them off.
-- Without `x`, `plan` is the SQL that does so for all transactions, before a renewal of the triggers removes the evidence.
create or replace procedure assent_at_compare_keys(x varchar(128) charset utf8mb4, out plan longtext charset utf8mb4)
modifies sql data
begin
    declare s, child, parent, name, col varchar(64) charset utf8mb4;
    declare event varchar(6) charset utf8mb4;
    declare said, cascades, outdated, checks, checks_of longtext charset utf8mb4;
    declare n, place, changes, inserts int;
    declare foreign_keys cursor for
        select r.constraint_schema, r.table_name, r.referenced_table_name, r.constraint_name, e.event_name
        from information_schema.referential_constraints r, (select 'update' event_name union all select 'delete') e
        where r.constraint_schema not in ('information_schema', 'performance_schema', 'mysql', 'sys')
        and r.unique_constraint_schema = database()
        and if(e.event_name = 'update', r.update_rule, r.delete_rule) not in ('RESTRICT', 'NO ACTION')
        order by 3, 5;
    declare exit handler for not found begin end;
    set group_concat_max_len = 16777216;
    open foreign_keys;
    each_key: loop
        fetch foreign_keys into s, child, parent, name, event;
        select max(id) into n from assent_at_enrolled where tbl = parent;
        select count(*) into changes from assent_at_lock force index (xid) where xid = x and tbl = n;
        -- InnoDB refuses an update that would cascade to its own table.
        if n is null or x is not null and changes = 0 or event = 'update' and s = database() and binary child = parent then
            iterate each_key;
        elseif assent_at_is_log(parent) then
            iterate each_key;
        end if;
        if not binary checks_of <=> concat(event, parent) then
            select group_concat(convert(regexp_replace(action_statement, '[''\\\\]', '') using utf8mb4)), concat(event, parent)
                into checks, checks_of from information_schema.triggers where event_object_schema = database()
                and event_object_table = parent and trigger_name like 'assent\_at\_cascade\_%' and lower(event_manipulation) = event;
        end if;
        -- The message of assent_at_check_cascades(), however its literal is quoted.
        set said = regexp_replace(concat('the foreign key ', name, ' would cascade to ', child, ','), '[''\\\\]', '');
        if s = database() and locate(binary said, binary checks) then
            iterate each_key;
        end if;
        select count(*) into inserts from assent_at_undo where xid = x and tbl = n and op = 'i' and @assent_at_branch = '';
        -- The rollback would delete rows to which others may refer.  No trigger checks that for another database.  For this
        -- one, the leader renews the triggers and tries again.
        if inserts > 0 and event = 'delete' and s <> database() then
            update assent_at_branch force index (primary) set calls = -1 where xid = x and state = 1;
        elseif inserts > 0 and event = 'delete' then
            call assent_at_plan_cascades(parent, 0, cascades, outdated);
            if outdated is not null then
                set said = concat('the foreign keys that refer to ', parent, ' have changed: enrol it again');
                signal sqlstate 'ZA004' set message_text = said;
            end if;
        end if;
        set place = 0;
        each_column: repeat
            set place = place + 1;
            select max(referenced_column_name) into col from information_schema.key_column_usage where event = 'update'
                and table_schema = s and table_name = child and constraint_name = name and ordinal_position = place;
            if col is null and event = 'update' then
                leave each_column;
            elseif x is null then
                set plan = concat_ws('; ', plan, concat('call assent_at_mark_changes(null, ', n, ', ', quote(col), ')'));
            else
                call assent_at_mark_changes(x, n, col);
            end if;
        until col is null end repeat;
    end loop;
end
--//
-- Has `x` deleted a row or changed an indexed column?  Nothing else can set off a cascade.
create or replace procedure assent_at_find_key_change(x varchar(128) charset utf8mb4, out found bool) reads sql data
begin
    declare n int default 0;
    declare t varchar(64) charset utf8mb4;
    declare cells, cell text charset utf8mb4 collate utf8mb4_nopad_bin;
    set found = false, group_concat_max_len = 16777216;
    -- No cursor, union or join with the catalog: each would need a temporary table, and every branch waits for this.
    each_table: while not found do
        select min(tbl) into n from assent_at_lock force index (xid) where xid = x and tbl > n;
        if n is null then
            leave each_table;
        end if;
        select max(tbl) into t from assent_at_enrolled where id = n;
        select group_concat(hex(convert(column_name using utf8mb4))) into cells from information_schema.statistics
            where table_schema = database() and table_name = t;
        while cells <> '' and not found do
            set cell = concat(',`', replace(convert(unhex(substring_index(cells, ',', 1)) using utf8mb4), '`', '``'), '`='),
                cells = substring(cells, char_length(substring_index(cells, ',', 1)) + 2);
            select exists (select 1 from assent_at_undo where xid = x and tbl = n and assent_at_changes_cell(old, new, cell))
--if mariadb
                or exists (select 1 from assent_at_lock force index (xid) where xid = x and tbl = n and assent_at_changes_cell(old, new, cell))
--end
                into found;
        end while;
    end while;
end
--//
--if mysql
-- MySQL shows a transaction the catalog of its snapshot, so a check can miss a table, trigger or foreign key that is newer.
-- A branch whose check has relied on the catalog keeps this number, which is above 1, in `calls`, and the rollback compares
-- it.  The tables that the branch has changed are left out: the server refuses to write one that is newer than the snapshot.
-- The remainder modulo 40,000 depends only on names, because a copy from a dump has other times.  `altered`: the last
-- second in which one of the tables was altered.
create or replace procedure assent_at_digest_catalog(x varchar(128) charset utf8mb4, b varchar(128) charset utf8mb4, out digest int,
    out altered bigint) reads sql data
    select ifnull(sum(crc32(name)), 0) % 40000
               + 40000 * (1 + ifnull(sum(crc32(concat_ws(' ', name, unix_timestamp(changed), detail))), 0) % 50000),
           max(if(is_table, unix_timestamp(changed), null))
    into digest, altered from (
        select convert(table_name using binary) name, create_time changed, crc32(table_comment) detail, true is_table
            from information_schema.tables
            where table_schema = database() and table_name not like 'assent\_at\_%' and binary table_name not in (
                select binary e.tbl from assent_at_undo u join assent_at_enrolled e on e.id = u.tbl where u.xid = x and u.branch = b)
        union all select convert(trigger_name using binary), created, null, false from information_schema.triggers
            where trigger_schema = database() and trigger_name not like 'assent\_at\_%'
        union all select convert(routine_name using binary), last_altered, crc32(routine_definition), false from information_schema.routines
            where routine_schema = database() and routine_name not like 'assent\_at\_%') c
--//
create or replace procedure assent_at_compare_catalog(x varchar(128) charset utf8mb4) modifies sql data
begin
    declare b varchar(128) charset utf8mb4;
    declare digest, unused int;
    declare installed datetime;
    declare branches cursor for select branch from assent_at_branch force index (primary) where xid = x and state = 1 and calls > 1;
    declare exit handler for not found begin end;
    open branches;
    loop
        fetch branches into b;
        call assent_at_digest_catalog(x, b, digest, unused);
        select max(create_time) into installed from information_schema.tables where table_schema = database() and table_name = 'assent_at_branch';
        update assent_at_branch set calls = if(calls = digest or installed + interval 1 second > update_time and (calls - digest) % 40000 = 0, 0, -1)
            where xid = x and branch = b;
    end loop;
end
--//
--end
-- The last part of a check.  No trigger runs at a COMMIT, and an open transaction cannot be made read-only.  So unless the
-- commit follows at once (`is_last`), the branch gets the note -3 with the number of its `records`.
create or replace procedure assent_at_end_check(is_last bool, records bigint) modifies sql data
begin
    declare note binary(16) default unhex(md5(concat('check ', @assent_at_xid, ' ', @assent_at_branch)));
    -- TRUNCATE and DDL are not counted, but they commit the transaction, and with that its savepoints are gone.
    declare exit handler for 1305
        update assent_at_branch set calls = -1 where xid = @assent_at_xid and branch = @assent_at_branch and state = 1;
    if @assent_at_saved then
        release savepoint assent_at_branch;
        savepoint assent_at_branch;
    end if;
    if not is_last then
        insert into assent_at_lock (hash, tbl, xid, calls) values (note, -3, @assent_at_xid, records) on duplicate key update calls = records;
    elseif @assent_at_open_ended then
        delete from assent_at_lock where hash = note;
        set @assent_at_checked_writes = @assent_at_checked_writes + row_count();
    end if;
    set @assent_at_open_ended = not is_last;
end
--//
-- Set `calls` of the session's branch, which has run `statements`.  It stays 1, as for a branch without a check, if only the
-- statements could explain a surplus and they are NULL or do not name all recorded tables.  `said`: why the branch should
-- not commit, because it has written a table that has `replaced` an enrolled one, or has recorded nothing; NULL: it may.
create or replace procedure assent_at_assess(statements longtext charset utf8mb4, out said text charset utf8mb4, out replaced bool)
modifies sql data
begin
    declare x varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_xid;
    declare b varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_branch;
    declare seen longtext charset utf8mb4;
    declare target varchar(64) charset utf8mb4;
    declare all_writes, all_changes, surplus, changes, undone, temporaries, records, slack, altered, own_changes bigint;
    declare direct, explained, changes_keys bool;
    declare allowed int;
    declare no_triggers bool default false;
    declare verdict int default 0;
    call assent_at_read_counters(all_writes, all_changes, undone, temporaries);
    set surplus = all_writes - ifnull(@assent_at_writes, 0), changes = all_changes - ifnull(@assent_at_changes, 0);
    call assent_at_subtract_recorded(x, b, surplus, changes, records, slack);
    if surplus > 0 and statements is null then
        set verdict = 1;
    elseif surplus > 0 then
--if mariadb
        -- Each record proves that one of our triggers has fired; the two of a changed key prove it once.
        select @assent_at_fired - ifnull(@assent_at_firings, 0) <= count(*) - least(count(*) - count(old), count(*) - count(new))
            into no_triggers from assent_at_lock force index (xid) where xid = x and branch = b and seq is not null;
--end
        call assent_at_trace_writes(statements, true, changes <= 0, no_triggers, target, direct, allowed, seen);
        set explained = allowed > ifnull(changes > slack, false) or ifnull(surplus <= slack, true)
            or ifnull(undone > @assent_at_undone, records > 0)
            or temporaries > ifnull(@assent_at_temporaries, 0) and (records > 0 or target is null);
        if target is not null or not explained then
            set verdict = -1;
            select count(*) > 0 and (direct or not allowed) into replaced from assent_at_enrolled
                where tbl = if(@@lower_case_table_names = 1, lower(target), target);
            set said = case when replaced then concat('table ', target, ' has lost its triggers of AT mode: enrol it again')
                when records > 0 or explained and not direct then null
                when target <> '' then concat('table ', target, ' is not enrolled, so a rollback would not restore it: run assentctl at enrol')
                else 'the branch has changed rows, but no trigger has recorded them for a rollback: enrol its tables (assentctl at enrol)' end;
        else
            select count(*) > 0 into verdict
--if mariadb
                from assent_at_lock u force index (xid)
--else
                from assent_at_undo u
--end
                straight_join assent_at_enrolled e on e.id = u.tbl
                where u.xid = x and u.branch = b and not locate(lower(concat(e.tbl, '>')), lower(seen) collate utf8mb4_nopad_bin);
        end if;
    end if;
    -- A foreign key may be gone again when the branch is rolled back.
    call assent_at_find_key_change(x, changes_keys);
    if changes_keys and verdict >= 0 then
        call assent_at_compare_keys(x, seen);
    end if;
--if mysql
    if verdict = 0 and (changes_keys or surplus > 0) then
        call assent_at_digest_catalog(x, b, verdict, altered);
        -- The catalog counts in seconds.  A foreign key that the snapshot hides can be dropped only after the commit, and that
        -- must show as another time.
        if changes_keys and altered = unix_timestamp() then
            do sleep(greatest(0, altered + 1 - unix_timestamp(now(6))));
        end if;
    end if;
--end
    update assent_at_branch set calls = verdict where xid = x and branch = b and calls >= 0 and calls <> verdict;
--if mariadb
    -- Reading the counters takes long.  A plain first check has written only that row, and perhaps the note that follows.
    set own_changes = if(surplus > 0 or changes_keys or @assent_at_checked, null, row_count());
--end
    set @assent_at_checked = true;
    if @assent_at_managed is null then
        call assent_at_end_check(statements is null or right(statements, 20) regexp '(?i)(^|;)\\s*commit[;\\s]*$', records);
        -- A repeated check must not count the writes of this one.
        if own_changes is null then
            call assent_at_read_counters(@assent_at_checked_writes, changes, undone, slack);
        else
            set @assent_at_checked_writes = all_writes + own_changes + @assent_at_open_ended, changes = all_changes + own_changes,
                slack = temporaries;
        end if;
        set @assent_at_writes = @assent_at_writes + @assent_at_checked_writes - all_writes,
            @assent_at_changes = @assent_at_changes + changes - all_changes, @assent_at_temporaries = @assent_at_temporaries + slack - temporaries;
    end if;
end
--//
-- Call it last in a branch that has run `statements`.  If those end with COMMIT, the caller declares that nothing else follows.
-- It marks a branch that a rollback would not undo, or refuses it:
--   ZA004  it has written a table that has replaced an enrolled one
--   ZA005  it has recorded nothing
create or replace procedure assent_at_check(statements longtext charset utf8mb4) modifies sql data
begin
    declare said text charset utf8mb4;
    declare replaced bool;
    if @assent_at_xid is null then
        signal sqlstate 'ZA004' set message_text =
            'the branch has ended early, so later changes were not recorded: do not commit inside it or write to another database';
    end if;
    call assent_at_assess(ifnull(statements, ''), said, replaced);
    if replaced then
        signal sqlstate 'ZA004' set message_text = said;
    elseif said is not null then
        signal sqlstate 'ZA005' set message_text = said;
    end if;
end
--//
-- The name that nodes of release 5 call.
create or replace procedure assent_at_check_try(statements longtext charset utf8mb4) modifies sql data
    call assent_at_check(statements)
--//
-- Commit the branch.  One without a check, or with later writes, is checked here.  It is never refused, because its
-- statements are not known.
create or replace procedure assent_at_commit() modifies sql data
begin
    declare said text charset utf8mb4;
    declare replaced bool;
    declare writes, unused bigint;
    if @assent_at_xid is not null and @assent_at_checked then
        call assent_at_read_counters(writes, unused, unused, unused);
    end if;
    if writes = @assent_at_checked_writes then
        call assent_at_end_check(true, null);
    elseif @assent_at_xid is not null then
        call assent_at_assess(null, said, replaced);
    end if;
    commit;
    set @assent_at_xid = null;
end
--//
drop procedure if exists assent_at_expand_calls
--//
drop procedure if exists assent_at_find_target
