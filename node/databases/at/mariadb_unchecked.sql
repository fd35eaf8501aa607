-- What a rollback on MariaDB and MySQL concludes about the work that no check has seen (mariadb_unrecorded.sql).
--
-- Could a branch have changed something without a record?  It could in a table without triggers, also of another database,
-- in an enrolled table that assent_at_holder() cannot protect from TRUNCATE, or after a procedure had committed it.
create or replace function assent_at_may_miss_changes() returns bool reads sql data
begin
    declare s, t varchar(64) charset utf8mb4;
    declare holders longtext charset utf8mb4 collate utf8mb4_nopad_bin;
    declare found bool;
    -- Enrolled tables come last, because reading their triggers takes long.
    declare all_tables cursor for select table_schema, table_name from information_schema.tables
        where table_schema not in ('information_schema', 'performance_schema', 'mysql', 'sys') and table_name not like 'assent\_at\_%'
        order by binary table_name in (select binary tbl from assent_at_enrolled);
    set group_concat_max_len = 16777216;
    select ifnull(group_concat(substring(table_name, 16)), '') into holders from information_schema.tables
        where table_schema = database() and table_name like 'assent\_at\_hold\_%';
    select count(*) > 0 into found from assent_at_enrolled where if(find_in_set(id, holders), false, not assent_at_is_log(tbl));
    select found or count(*) > 0 into found from information_schema.routines where routine_schema = database()
        and routine_type = 'PROCEDURE' and routine_name not like 'assent\_at\_%'
        and ifnull(lower(routine_definition) regexp 'start[[:space:]]+transaction|[[:space:];]commit( work)?[[:space:]]*;',
                   routine_comment not like '%assent:no-rollback%');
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
-- Is this `user@host` of another user than the account of these routines?
create or replace function assent_at_is_other_user(account text charset utf8mb4) returns bool no sql
    return not binary regexp_replace(account, '@[^@]*$', '') <=> binary regexp_replace(convert(current_user() using utf8mb4), '@[^@]*$', '')
--//
-- Could an unchecked branch of `x` have used the privileges of another account?
create or replace procedure assent_at_find_other_user(x varchar(128) charset utf8mb4, out found bool) reads sql data
    select exists (select 1 from assent_at_branch force index (primary) where xid = x and state = 1 and calls > 0
                   and assent_at_is_other_user(owner))
        or exists (select 1 from information_schema.views where table_schema not in ('information_schema', 'mysql', 'sys')
                   and security_type = 'DEFINER' and assent_at_is_other_user(definer))
        or exists (select 1 from information_schema.routines where routine_schema not in ('mysql', 'sys') and security_type = 'DEFINER'
                   and routine_name not like 'assent\_at\_%' and routine_comment not like '%assent:no-rollback%'
                   and assent_at_is_other_user(definer))
        or exists (select 1 from information_schema.triggers where trigger_schema = database() and trigger_name not like 'assent\_at\_%'
                   and assent_at_is_other_user(definer)) into found
--//
-- What a rollback of `x` cannot verify, as the bits of enum at_assumption (at.h).  If the comment of assent_at_enrolled has
-- `assent:strict`, it assumes nothing and marks the branches instead.  A check that recorded changes have followed is void.
create or replace procedure assent_at_weigh_assumptions(x varchar(128) charset utf8mb4, out assumed int) modifies sql data
begin
    declare is_strict, open_ended, began_late, sees_all bool;
    select count(*) into is_strict from information_schema.tables
        where table_schema = database() and table_name = 'assent_at_enrolled' and table_comment like '%assent:strict%';
    select ifnull(max(tbl = -3), false), ifnull(max(tbl = -4), false) into open_ended, began_late
        from assent_at_lock force index (xid) where xid = x and tbl < -2;
    -- The catalog omits the tables, and their foreign keys, for which an account has no privilege.
    select count(*) > 0 into sees_all from information_schema.user_privileges
        where privilege_type = 'REFERENCES' and binary replace(grantee, '''', '') = binary current_user();
    if open_ended then
        update assent_at_branch g force index (primary)
            straight_join assent_at_lock l on l.hash = unhex(md5(concat('check ', g.xid, ' ', g.branch))) set g.calls = 1
            where g.xid = x and g.state = 1 and g.calls = 0
            and (is_strict or l.calls < (select count(*) from assent_at_undo u where u.xid = x and u.branch = g.branch));
    end if;
    if is_strict and (began_late or not sees_all) then
        update assent_at_branch force index (primary) set calls = -1 where xid = x and state = 1;
    end if;
    set assumed = if(is_strict, 0, open_ended + 2 * began_late + 4 * (not sees_all));
end
--//
-- No trigger runs when a branch commits.  So one that has not passed assent_at_check() gets state 8 if it can have made
-- changes that no rollback undoes: now, before a table was enrolled (assent_at_note_gap()), in a database that this account
-- cannot see, or along a foreign key that is gone.  Dropping one sets the `create_time` of its table.  The session's time zone
-- must be UTC.  It sets @assent_at_assumed.
create or replace procedure assent_at_flag_unrecorded(x varchar(128) charset utf8mb4) modifies sql data
work: begin
    declare began datetime;
    declare doubtful bool;
--if mysql
    call assent_at_compare_catalog(x);
--end
    call assent_at_weigh_assumptions(x, @assent_at_assumed);
    select min(update_time - interval microsecond(update_time) microsecond) into began from assent_at_branch force index (primary)
        where xid = x and state = 1 and calls > 0;
    if began is null then
        leave work;
    end if;
    call assent_at_find_key_change(x, doubtful);
    if doubtful then
        select count(*) > 0 into doubtful from information_schema.tables
            where table_schema = database() and table_name not like 'assent\_at\_%' and create_time >= began;
    end if;
    select doubtful or count(*) > 0 into doubtful from assent_at_lock force index (xid) where xid = x and tbl in (-1, -2);
    if not doubtful and @assent_at_assumed & 4 then
        call assent_at_find_other_user(x, doubtful);
    end if;
    if not doubtful then
        select assent_at_may_miss_changes() into doubtful;
    end if;
    if doubtful then
        update assent_at_branch force index (primary) set state = 8, update_time = now(6) where xid = x and state = 1 and calls > 0;
    end if;
end
