-- Cascading foreign keys on MariaDB and MySQL (mariadb.sql).
--
-- InnoDB fires no triggers for the rows that a cascade changes.  So the table where a cascade begins gets a BEFORE
-- trigger that looks for such rows, if it is enrolled or its cascades reach an enrolled table:
--
--     a branch or a rollback   is refused if there are any, as if the foreign key were RESTRICT
--     any other writer         is refused if one of them is held
--
-- The name of that trigger holds the digest of its text, which shows whether it is up to date.
--
-- The cascading foreign keys within this database: a JSON object with a list for the md5() of each parent table.
--   refers     the condition that row ASSENT_C refers to row ASSENT_P
--   changes    the condition that an update changes the columns of the parent
--   sources    those columns; targets: the child's, as a regular expression that finds them in `sources`
create or replace function assent_at_list_cascades() returns longtext charset utf8mb4 reads sql data
begin
    set group_concat_max_len = 16777216;
    return (select concat('{', ifnull(group_concat('"', parent_hash, '":[', list, ']'), ''), '}') from (
        select md5(parent) parent_hash, group_concat(json_object('name', name, 'parent', parent, 'child', child,
                   'on_delete', delete_rule, 'on_update', update_rule, 'refers', refers, 'changes', changes, 'sources', sources,
                   'targets', targets) order by name, child) list
        from (select constraint_name name, table_name child, referenced_table_name parent, delete_rule, update_rule
              from information_schema.referential_constraints where constraint_schema = database()
              and unique_constraint_schema = database()
              and (delete_rule not in ('RESTRICT', 'NO ACTION') or update_rule not in ('RESTRICT', 'NO ACTION'))) r
        join (select md5(concat(table_name, '`', constraint_name)) id,
                  group_concat('ASSENT_C.', c, ' = ASSENT_P.', p order by ordinal_position separator ' and ') refers,
                  group_concat('not (old.', p, ' <=> new.', p, ' and binary old.', p, ' <=> binary new.', p, ')'
                               order by ordinal_position separator ' or ') changes,
                  group_concat(md5(lower(p))) sources, group_concat(md5(lower(c)) separator '|') targets
              from (select table_name, constraint_name, ordinal_position, assent_at_quote(column_name) c,
                        assent_at_quote(referenced_column_name) p from information_schema.key_column_usage
                    where table_schema = database() and referenced_table_name is not null) k
              group by 1) k on k.id = md5(concat(child, '`', name))
        group by 1) g);
end
--//
create or replace function assent_at_get_member(object longtext charset utf8mb4, name varchar(20) charset utf8mb4)
returns longtext charset utf8mb4 deterministic
    return json_unquote(json_extract(object, concat('$.', name)))
--//
-- The definition of the trigger for an update or a delete of table `t`; NULL: it needs none.  The enrolled table
-- `dropped` does not count.
--
-- It has a query for each path of foreign keys that ends in an enrolled table.  Cycles make their number unlimited, so
-- the shortest are taken.  A held row beyond them can be changed, and its rollback then fails with its name.  A step of
-- a path is a line of `queue`:
--   changed    which columns of the table `child` are updated, as `targets` above; empty: its rows are deleted
--   joins      FROM for its rows, which are called c<depth>
--   test       whether the statement sets off the first step
--   updated    the tables that the path has updated; InnoDB refuses to update one again
create or replace function assent_at_check_cascades(cascades longtext charset utf8mb4, t varchar(64) charset utf8mb4,
    event varchar(6) charset utf8mb4, dropped int) returns longtext charset utf8mb4 reads sql data
begin
    declare queue, step, joins, test, tests, in_branch, outside longtext charset utf8mb4;
    declare changed, updated, alias, row_key text charset utf8mb4;
    declare reached varchar(64) charset utf8mb4;
    declare depth, n int;
    declare steps, queries int default 0;
    declare enrolled bool default exists (select 1 from assent_at_enrolled where tbl = t and id <> dropped);
    set group_concat_max_len = 16777216;
    set queue = concat(json_object('child', t, 'depth', 0, 'changed', if(event = 'update', '.', ''), 'joins', '(select 1) d',
                                   'test', '', 'updated', if(event = 'update', md5(t), '')), '\n');
    while queue <> '' and (steps < 200 and queries < 30 or assent_at_get_member(substring_index(queue, '\n', 1), 'depth') = '1') do
        set step = substring_index(queue, '\n', 1), queue = substring(queue, char_length(step) + 2), steps = steps + 1;
        set reached = assent_at_get_member(step, 'child'), depth = assent_at_get_member(step, 'depth'),
            changed = assent_at_get_member(step, 'changed'), joins = assent_at_get_member(step, 'joins'),
            test = assent_at_get_member(step, 'test'), updated = assent_at_get_member(step, 'updated');
        set alias = if(depth = 0, 'old.', concat('c', depth, '.'));
        set n = (select id from assent_at_enrolled where tbl = reached and id <> dropped and not assent_at_is_log(tbl));
        if depth > 0 and (n is not null or depth = 1 and enrolled) then
            set row_key = if(n is null, null, assent_at_image(reached, alias, true)), queries = queries + 1;
            if binary reached = t and n is not null then -- a row may refer to itself
                set joins = concat(joins, ' and ', row_key, ' <> ', assent_at_image(t, 'old.', true));
            end if;
            set tests = if(locate(test, tests), tests, concat_ws(' or ', tests, test));
            set in_branch = concat_ws('\n', in_branch, concat('if said is null and ', test, ' then select ',
                quote(concat('the foreign key ', assent_at_get_member(step, 'name'), ' would cascade to ', reached,
                             ', which cannot be undone: change those rows first')),
                ' into said from ', joins, ' limit 1 lock in share mode; end if;'));
            set outside = concat_ws('\n', outside, concat('if said is null and ', test, ' then select concat(',
                quote(concat('a row of ', reached, ' is held by the global transaction ')), ', l.xid) into said from ', joins,
                ' straight_join assent_at_lock l force index (primary) on l.hash = unhex(md5(concat(''', n, ' '', ', row_key, ')))',
                ' straight_join assent_at_branch g force index (primary) on g.xid = l.xid and g.state = 1',
                ' where not binary l.xid <=> @assent_at_restoring and (@assent_at_seata is null or l.xid not like ''seata:%'')',
                ' limit 1 lock in share mode; end if;'));
        end if;
        if depth < 15 then -- the limit of InnoDB
            set queue = concat(queue, ifnull((
                select group_concat(json_object('name', f.name, 'child', f.child, 'depth', depth + 1,
                    'changed', if(changed = '' and f.on_delete = 'CASCADE', '', f.targets),
                    'joins', concat(joins, ' straight_join ', assent_at_quote(f.child), ' c', depth + 1, ' on ',
                                    replace(replace(f.refers, 'ASSENT_C.', concat('c', depth + 1, '.')), 'ASSENT_P.', alias)),
                    'test', if(depth > 0, test, if(changed = '', 'true', concat('(', f.changes, ')'))),
                    'updated', if(changed = '' and f.on_delete = 'CASCADE', updated, concat(updated, ',', md5(f.child)))), '\n'
                    order by f.place separator '')
                from json_table(ifnull(json_extract(cascades, concat('$."', md5(reached), '"')), '[]'), '$[*]' columns (
                    place for ordinality, name text charset utf8mb4 path '$.name', child text charset utf8mb4 path '$.child',
                    on_delete varchar(20) path '$.on_delete', on_update varchar(20) path '$.on_update',
                    refers text charset utf8mb4 path '$.refers', changes text charset utf8mb4 path '$.changes',
                    sources text charset utf8mb4 path '$.sources', targets text charset utf8mb4 path '$.targets')) f
                where if(changed = '', f.on_delete, f.on_update) not in ('RESTRICT', 'NO ACTION')
                and (changed = '' or f.sources collate utf8mb4_bin regexp ifnull(nullif(changed, ''), '.')
                                     and not locate(md5(f.child), updated))), ''));
        end if;
    end while;
    -- If a table or column of these queries is gone, branches are refused until the trigger is renewed.
    return concat('before ', event, ' on ', assent_at_quote(t), ' for each row begin
    declare said text charset utf8mb4;
    declare inside bool default false;
    declare continue handler for not found begin end;
    if @@foreign_key_checks and (', tests, ') then
        if @assent_at_xid is not null then
            set inside = exists (select 1 from assent_at_branch where xid = @assent_at_xid and branch = @assent_at_branch and state = 1);
--if mariadb
            set inside = inside and @@in_transaction;
--end
            if inside and @assent_at_turns is not null then
                set inside = @assent_at_turns = (', assent_at_turns_query(), ');
            end if;
        end if;
        if inside then
            begin
                declare exit handler for 1054, 1146 set said = ',
                    quote(concat('the foreign keys that refer to ', t, ' have changed: enrol it again')), ';\n', in_branch, '
            end;
            if said is not null then
                signal sqlstate ''ZA004'' set message_text = said;
            end if;
        else
            begin
                declare continue handler for 1054, 1146 begin end;\n', ifnull(outside, ''), '
            end;
            if said is not null then
                signal sqlstate ''HY000'' set mysql_errno = 1205, message_text = said;
            end if;
        end if;
    end if;
end');
end
--//
-- `plan`: the SQL that brings these triggers up to date on table `t` and the tables whose cascades reach it, or on all
-- tables (NULL).  `outdated`: one of the tables that need it; NULL: none does.
create or replace procedure assent_at_plan_cascades(t varchar(64) charset utf8mb4, dropped int,
    out plan longtext charset utf8mb4, out outdated longtext charset utf8mb4) reads sql data
begin
    declare cascades longtext charset utf8mb4 default assent_at_list_cascades();
    declare roots, more, definition, change_sql longtext charset utf8mb4;
    declare root, name varchar(64) charset utf8mb4;
    declare event varchar(6) charset utf8mb4;
    declare done bool;
    declare events cursor for
        select r.table_name, e.event_name from (select 'update' event_name union all select 'delete') e
        join (select table_name from information_schema.tables where table_schema = database()) r
        where if(t is null, locate(md5(r.table_name), concat(cascades, roots)), locate(md5(r.table_name), roots));
    declare continue handler for not found set done = true;
    set group_concat_max_len = 16777216;
    if t is null then
        set roots = (select ifnull(group_concat(md5(event_object_table)), '') from information_schema.triggers
                     where trigger_schema = database() and trigger_name like 'assent\_at\_cascade\_%');
    else
        set more = md5(t);
        while more is not null do
            set roots = concat_ws(',', roots, more);
            set more = (select group_concat(distinct md5(f.parent)) from json_table(cascades, '$.*[*]' columns (
                            parent text charset utf8mb4 path '$.parent', child text charset utf8mb4 path '$.child')) f
                        where locate(md5(f.child), roots) and not locate(md5(f.parent), roots));
        end while;
    end if;
    open events;
    each_event: loop
        set done = false;
        fetch events into root, event;
        if done then
            leave each_event;
        end if;
        set definition = assent_at_check_cascades(cascades, root, event, dropped);
        set name = concat('assent_at_cascade_', ifnull(md5(definition), 'none'));
        -- It must fire after the user's triggers, which may change the key, or delete the rows that refer to it.
        set change_sql = (
            select nullif(concat_ws('; ',
                if(definition is null or max(if(locate(name, trigger_name), action_order, 0))
                                         > max(if(trigger_name like 'assent\_at\_%', 0, action_order)), null, 'ASSENT_CREATE'),
                group_concat(if(trigger_name like 'assent\_at\_cascade\_%' and not locate(name, trigger_name),
                                concat('drop trigger if exists ', trigger_name), null) separator '; ')), '')
            from information_schema.triggers where event_object_schema = database() and event_object_table = root
            and action_timing = 'BEFORE' and locate(upper(event), event_manipulation));
        if change_sql is not null then
            set outdated = root;
            set plan = concat_ws('; ', plan, replace(change_sql, 'ASSENT_CREATE', ifnull(assent_at_replace_trigger(name, definition), '')));
        end if;
    end loop;
    set plan = concat_ws('; ', 'set sql_mode = ''NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION''', plan);
end
--//
-- The same plan for those who run it.  Open branches that have met a foreign key without its check are marked before that
-- check exists, and once more for those that commit meanwhile.
create or replace procedure assent_at_plan_renewal(t varchar(64) charset utf8mb4, dropped int,
    out plan longtext charset utf8mb4, out outdated longtext charset utf8mb4) modifies sql data
begin
    declare marks longtext charset utf8mb4;
    call assent_at_plan_cascades(t, dropped, plan, outdated);
    if outdated is not null then
        call assent_at_compare_keys(null, marks);
        set plan = concat_ws('; ', substring_index(plan, '; ', 1), marks, plan, marks);
    end if;
end
