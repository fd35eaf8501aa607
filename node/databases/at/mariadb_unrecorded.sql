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
-- rows are counted too.  assent_at_begin() and at.c have the same query.
create or replace procedure assent_at_read_counters(out writes bigint, out changes bigint, out undone bigint, out temporaries bigint)
reads sql data
    select sum(if(variable_name like 'HANDLER%E', variable_value, 0)),
           sum(if(variable_name in ('HANDLER_UPDATE', 'HANDLER_DELETE'), variable_value, 0)),
           sum(if(variable_name like '%ROLLBACK', variable_value, 0)), sum(if(variable_name like 'CREATED%', variable_value, 0))
        into writes, changes, undone, temporaries
--if mariadb
        from information_schema.session_status where variable_name in (
--else
        from performance_schema.session_status where variable_name in ('CREATED_TMP_TABLES',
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
-- functions that the statements do not name.
--   target     a table without records that a rollback should restore; '' if its name is not known
--   direct     one of the statements has it as its target
--   allowed    they can add to the counters without harm: in a table that need not be restored, or by a duplicate key
create or replace procedure assent_at_find_target(statements longtext charset utf8mb4, any_function bool, only_inserts bool,
    out target varchar(64) charset utf8mb4, out direct bool, out allowed bool) reads sql data
search: begin
    declare part text charset utf8mb4 default '(?:`[^`]+`|[\\w$]+)';
    declare name text charset utf8mb4 default concat(part, '(?:\\s*[.]\\s*', part, ')?');
    declare pattern text charset utf8mb4 default concat('(?i)\\b(?:(?:insert|replace|into\\s+table|call)\\b',
        '(?:\\s+(?:low_priority|delayed|high_priority|ignore|into)\\b)*+\\s*', name,
        '|(?:update|delete)\\b[^;]*?(?=\\b(?:set|where)\\b|;))');
    declare functions, more, head, word, body longtext charset utf8mb4;
    declare seen longtext charset utf8mb4 collate utf8mb4_nopad_bin default '';
    declare verb, kind varchar(64) charset utf8mb4;
    declare s, t varchar(64) charset utf8mb4;
    declare depth, place, found int default 0;
    declare x varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_xid;
    declare named bool default true;
    declare recorded bool;
    set group_concat_max_len = 16777216, direct = false, allowed = false;
    select group_concat(convert(routine_name using utf8mb4) separator ' ') into functions from information_schema.routines
        where routine_schema = database() and routine_type = 'FUNCTION' and routine_name not like 'assent\_at\_%';
    while statements is not null do
--if mariadb
        set statements = regexp_replace(statements, '"([\\w$]+)"', ' \\1 '); -- ANSI_QUOTES
--else
        set statements = regexp_replace(statements, '"([\\w$]+)"', ' $1 ');
--end
        set statements = concat(regexp_replace(statements, concat('(?si)''(?:[^''\\\\]++|\\\\.)*+''|"(?:[^"\\\\]++|\\\\.)*+"|',
            '/[*](?!M?!).*?[*]/|(?:--\\s|#)[^\\n]*|\\b(?:for|key)\\s+update\\b'), ' '), ';'), more = null;
        if named and statements regexp '(?i)(?<![.`])\\bexecute\\s' then
            set target = '';
        end if;
        if functions is not null then
            select group_concat(convert(routine_definition using utf8mb4) separator '\n;'),
                   concat_ws(' ', seen, group_concat('<', convert(routine_name using utf8mb4), '>')),
                   max(routine_definition is null and sql_data_access = 'MODIFIES SQL DATA') into more, seen, found
                from information_schema.routines where routine_schema = database() and routine_type = 'FUNCTION'
                and routine_name not like 'assent\_at\_%' and not locate(concat('<', convert(routine_name using utf8mb4), '>'), seen)
                and statements regexp concat('(?i)\\b\\Q', convert(routine_name using utf8mb4), '\\E\\b');
            set target = if(found and named, '', target);
        end if;
        each_head: loop
            set head = regexp_substr(statements, pattern);
            if ifnull(head, '') = '' then
                leave each_head;
            end if;
            set statements = substring(statements, regexp_instr(statements, pattern) + char_length(head));
            set verb = lower(regexp_substr(head, '^\\w+')), place = 0;
            each_name: loop
                set word = regexp_substr(head, name);
                if ifnull(word, '') = '' then
                    leave each_name;
                end if;
                set head = substring(head, regexp_instr(head, name) + char_length(word));
                if word regexp concat('(?i)^(', verb, '|low_priority|delayed|high_priority|quick|ignore|into|table|from|using|',
                                      'inner|left|outer|join|on|as|and)$') then
                    iterate each_name;
                end if;
                set word = regexp_replace(replace(word, '`', ''), '\\s*[.]\\s*', '.'), place = place + 1;
                set t = substring_index(word, '.', -1), s = if(locate('.', word), substring_index(word, '.', 1), database());
                set word = concat('<', verb, ' ', word, '>'), body = null;
                if locate(word, seen) or left(t, 10) = 'assent_at_' then
                    iterate each_name;
                end if;
                set seen = concat(seen, word);
                if verb = 'call' then
                    select max(convert(routine_definition using utf8mb4)) into body from information_schema.routines
                        where routine_schema = s and routine_name = t and routine_type = 'PROCEDURE';
                    set target = if(body is null and named, '', target), more = concat_ws('\n;', more, body);
                    iterate each_name;
                end if;
                -- Reading a table's triggers takes long, and its locks prove that it has ours.
                select exists (select 1 from assent_at_enrolled e straight_join assent_at_lock l force index (xid)
                               on l.xid = x and l.tbl = e.id where e.tbl = t and s = database()) into recorded;
                select max(table_type) into kind from information_schema.tables where table_schema = s and table_name = t;
                if kind = 'VIEW' then
                    select max(convert(view_definition using utf8mb4)) into body from information_schema.views
                        where table_schema = s and table_name = t;
                    set target = if(ifnull(body, '') = '', '', target);
                    set more = concat_ws('\n;', more, concat(if(verb = 'delete', 'delete ', 'update '), substring(body, locate(' from ', body))));
                    set only_inserts = only_inserts and verb in ('update', 'delete');
                    set allowed = allowed or named and verb in ('insert', 'replace');
                    iterate each_name;
                end if;
                select if(recorded, false, assent_at_is_unrecorded(s, t)) into found;
                if found and only_inserts and verb in ('update', 'delete') then
                    iterate each_name;
                elseif found then
                    set target = t, direct = depth = 0 and place = 1;
                    leave search;
                end if;
                select count(*) into found from assent_at_enrolled
                    where tbl = t and s = database() and if(recorded, true, not assent_at_is_log(t));
                set allowed = allowed or named and place = 1 and (not found or verb not in ('update', 'delete'));
                if not found and kind is not null and verb in ('delete', 'replace') then -- its cascades are not counted
                    select if(count(*) > 0, '', target) into target from information_schema.referential_constraints r
                        where constraint_schema = s and referenced_table_name = t and delete_rule not in ('RESTRICT', 'NO ACTION')
                        and if(referenced_table_name = t, assent_at_is_unrecorded(s, table_name)
                               or exists (select 1 from assent_at_enrolled e where binary e.tbl = r.table_name), false);
                end if;
                call assent_at_read_triggers(s, t, case verb when 'update' then 'u' when 'delete' then 'd' when 'insert' then 'iu'
                                                   else 'iud' end, more);
            end loop;
        end loop;
        set statements = nullif(more, ''), depth = depth + 1;
        if statements is null and any_function and named then
            set statements = functions, named = false;
        end if;
    end while;
end
--//
-- Call it last in a branch that has run `statements`.  It marks a branch that a rollback would not undo, or refuses it:
--   ZA004  it has written a table that has replaced an enrolled one
--   ZA005  it has recorded nothing
-- The counters are those since assent_at_begin() or the statement `count` of at.h.  Otherwise they are those since the
-- session was reset, and a surplus beside records needs no explanation.
create or replace procedure assent_at_check(statements longtext charset utf8mb4) modifies sql data
begin
    declare x varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_xid;
    declare b varchar(128) charset utf8mb4 collate utf8mb4_nopad_bin default @assent_at_branch;
    declare said text charset utf8mb4;
    declare target varchar(64) charset utf8mb4;
    declare surplus, changes, undone, temporaries, records, slack bigint;
    declare direct, allowed, replaced, explained bool;
    declare unrecorded bool default false;
    if x is null then
        signal sqlstate 'ZA004' set message_text =
            'the branch has ended early, so later changes were not recorded: do not commit inside it or write to another database';
    end if;
    call assent_at_read_counters(surplus, changes, undone, temporaries);
    set surplus = surplus - ifnull(@assent_at_writes, 0), changes = changes - ifnull(@assent_at_changes, 0);
    call assent_at_subtract_recorded(x, b, surplus, changes, records, slack);
    if surplus > 0 then
        call assent_at_find_target(ifnull(statements, ''), true, changes <= 0, target, direct, allowed);
        set explained = allowed or ifnull(surplus <= slack, true) or ifnull(undone > @assent_at_undone, records > 0)
            or temporaries > ifnull(@assent_at_temporaries, 0) and (records > 0 or target is null);
        set unrecorded = target is not null or not explained;
        select count(*) > 0 and (direct or not allowed) into replaced from assent_at_enrolled
            where tbl = if(@@lower_case_table_names = 1, lower(target), target);
        if replaced then
            set said = concat('table ', target, ' has lost its triggers of AT mode: enrol it again');
            signal sqlstate 'ZA004' set message_text = said;
        elseif records = 0 and (direct or not explained) then
            set said = if(target <> '', concat('table ', target, ' is not enrolled, so a rollback would not restore it: run assentctl at enrol'),
                'the branch has changed rows, but no trigger has recorded them for a rollback: enrol its tables (assentctl at enrol)');
            signal sqlstate 'ZA005' set message_text = said;
        end if;
    end if;
    -- TRUNCATE and DDL are not counted, but they commit the transaction, and with that its savepoints are gone.
    if @assent_at_turns is not null and @assent_at_undone is not null then
        begin
            declare exit handler for 1305 set unrecorded = true;
            release savepoint assent_at_branch;
        end;
    end if;
    set @assent_at_undone = null;
    update assent_at_branch set calls = if(unrecorded, -1, least(calls, 0)) where xid = x and branch = b;
end
--//
-- The name that nodes of release 5 call.
create or replace procedure assent_at_check_try(statements longtext charset utf8mb4) modifies sql data
    call assent_at_check(statements)
--//
drop procedure if exists assent_at_expand_calls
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
        call assent_at_find_target(concat_ws('\n;', bodies, more), false, false, target, direct, allowed);
    end if;
end
--//
-- Mark the open branches of `x`, or of all transactions (NULL), that have deleted a row of the enrolled table `n`
-- (`col` is NULL) or changed its column `col`.
create or replace procedure assent_at_mark_changes(x varchar(128) charset utf8mb4, n int, col varchar(64) charset utf8mb4)
modifies sql data
begin
    declare cell text charset utf8mb4 collate utf8mb4_nopad_bin default concat(',', assent_at_quote(col), '=');
    declare holder, b varchar(128) charset utf8mb4;
    declare branches cursor for select distinct xid, branch from (
            select xid, branch, concat(',', old) old, concat(',', new) new from assent_at_undo where tbl = n and (x is null or xid = x)
--if mariadb
            union all select xid, branch, concat(',', old), concat(',', new) from assent_at_lock where tbl = n and (x is null or xid = x)
--end
        ) u where old is not null and case
--if mariadb
            when new is null then true -- its key may have changed instead
--end
            when new is null or col is null then new is null and col is null
            else not locate(cell, old) or substring_index(substring(old, locate(cell, old) + char_length(cell)), ',', 1)
                                       <> substring_index(substring(new, locate(cell, new) + char_length(cell)), ',', 1) end;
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
    declare said, cascades, outdated longtext charset utf8mb4;
    declare n, place, changes, inserts, checked int;
    declare foreign_keys cursor for
        select r.constraint_schema, r.table_name, r.referenced_table_name, r.constraint_name, e.event_name
        from information_schema.referential_constraints r, (select 'update' event_name union all select 'delete') e
        where r.constraint_schema not in ('information_schema', 'performance_schema', 'mysql', 'sys')
        and r.unique_constraint_schema = database()
        and if(e.event_name = 'update', r.update_rule, r.delete_rule) not in ('RESTRICT', 'NO ACTION');
    declare exit handler for not found begin end;
    open foreign_keys;
    each_key: loop
        fetch foreign_keys into s, child, parent, name, event;
        select max(id) into n from assent_at_enrolled where tbl = parent and not assent_at_is_log(parent);
        select count(*), sum(op = 'i') into changes, inserts from assent_at_undo where xid = x and tbl = n;
        -- InnoDB refuses an update that would cascade to its own table.
        if n is null or x is not null and changes = 0 or event = 'update' and s = database() and binary child = parent then
            iterate each_key;
        end if;
        -- The message of assent_at_check_cascades(), however its literal is quoted.
        set said = regexp_replace(concat('the foreign key ', name, ' would cascade to ', child, ','), '[''\\\\]', '');
        select count(*) into checked from information_schema.triggers where event_object_schema = database()
            and event_object_table = parent and trigger_name like 'assent\_at\_cascade\_%' and lower(event_manipulation) = event
            and s = database() and locate(binary said, binary convert(regexp_replace(action_statement, '[''\\\\]', '') using utf8mb4));
        if checked then
            iterate each_key;
        end if;
        -- The rollback would delete rows to which others may refer.  The leader renews the triggers and tries again.
        if inserts > 0 and event = 'delete' and s = database() then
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
-- Could a branch without records have changed something?  It could in a table without triggers, also of another database,
-- or after a procedure had committed it.
create or replace function assent_at_may_miss_changes() returns bool reads sql data
begin
    declare s, t varchar(64) charset utf8mb4;
    declare found bool;
    declare all_tables cursor for select table_schema, table_name from information_schema.tables
        where table_schema not in ('information_schema', 'performance_schema', 'mysql', 'sys');
    select count(*) > 0 into found from information_schema.routines where routine_schema = database()
        and routine_type = 'PROCEDURE' and routine_name not like 'assent\_at\_%'
        and lower(routine_definition) regexp 'start[[:space:]]+transaction|[[:space:];]commit( work)?[[:space:]]*;';
    open all_tables;
    begin
        declare exit handler for not found begin end;
        while not found do
            fetch all_tables into s, t;
            select assent_at_is_unrecorded(s, t) into found;
        end while;
    end;
    return found;
end
--//
-- No trigger runs when a branch commits.  One that has not passed assent_at_check() gets state 8 if it may have made
-- changes that no rollback undoes: it has no records, or an enrolled table has lost its triggers.
create or replace procedure assent_at_flag_unrecorded(x varchar(128) charset utf8mb4) modifies sql data
work: begin
    declare gap int;
    declare doubtful bool;
    declare idle longtext charset utf8mb4;
    if not exists (select 1 from assent_at_branch where xid = x and state = 1 and calls > 0) then
        leave work;
    end if;
    select least(0, ifnull(min(tbl), 0)) into gap from assent_at_lock force index (xid) where xid = x;
    select gap = -2 or count(*) > 0 into doubtful from assent_at_enrolled e where case
        when number = 0 or exists (select 1 from assent_at_lock l force index (xid) where l.xid = x and l.tbl = e.id) then false
        else assent_at_is_unrecorded(database(), e.tbl) end;
    set group_concat_max_len = 16777216;
    select group_concat(hex(g.branch)) into idle from assent_at_branch g where g.xid = x and g.state = 1 and g.calls > 0
--if mariadb
        and not exists (select 1 from assent_at_lock l force index (xid)
                        where l.xid = x and l.seq is not null and ifnull(l.branch, g.branch) = g.branch)
--end
        and not exists (select 1 from assent_at_undo u where u.xid = x and u.branch = g.branch);
    if idle is not null and gap = 0 then
        select if(assent_at_may_miss_changes(), idle, null) into idle;
    end if;
    if doubtful or idle is not null then
        update assent_at_branch force index (primary) set state = 8, update_time = now(6)
            where xid = x and state = 1 and calls > 0 and (doubtful or find_in_set(hex(branch), idle));
    end if;
end
