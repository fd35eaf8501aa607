-- Rows that Java services with Seata's client hold (docs/migrate/seata.md), for the triggers of mariadb.sql.
--
-- Such a service changes rows, has them locked by the coordinator, writes a row into its undo_log and
-- commits, all in one transaction.  So that row tells whose the changes were:
--
--     changes of rows    the session is marked (@assent_at_seata): the triggers note their keys
--     insert, undo_log   the noted rows are held by 'seata:XID:BRANCH'
--     delete, undo_log   they are free: the service has taken the branch back, or forgets it after the commit
--
-- Between services the coordinator decides, so marked sessions pass rows that are held like this.
set sql_mode = 'NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION'
--//
create or replace function assent_at_is_log(t varchar(64) charset utf8mb4) returns bool reads sql data
    return (select count(*) = 4 from information_schema.columns where table_schema = database() and table_name = t
            and column_name in ('xid', 'branch_id', 'rollback_info', 'log_status'))
--//
-- What the triggers of other tables do in a marked session, once for each row.  Each transaction of the
-- session begins its own list, in two parts, because a longer one takes longer to grow.  One that is full
-- grows no more, and assent_at_logged() refuses it.  The classes are those of assent_at_key_class().
create or replace function assent_at_note_keys(old_key longtext charset utf8mb4, new_key longtext charset utf8mb4,
    old_class longtext charset utf8mb4, new_class longtext charset utf8mb4)
returns longtext charset utf8mb4 deterministic
begin
    declare item text charset utf8mb4 default ', '',[ASSENT_ID,"'', md5(concat(''ASSENT_ID '', ?)), ''"]''';
    declare classes longtext charset utf8mb4 default concat_ws('', replace(item, '?', old_class), replace(item, '?', new_class));
    if old_class is not null and new_class is not null then
        set classes = concat(', if(ASSENT_MOVED, concat(''''', classes, '), '''')');
    end if;
--if mariadb
    return concat('if @@in_transaction = 1 then
--else
    return concat('if true then
--end
            if not @assent_at_noted_at <=> now(6) then
                if not @assent_at_noted_turns <=> (ASSENT_TURNS) then
                    set @assent_at_noted = '''', @assent_at_noting = '''', @assent_at_noted_rows = 0,
                        @assent_at_noted_turns = (ASSENT_TURNS);
                end if;
                set @assent_at_noted_at = now(6);
            end if;
            if @assent_at_noted_rows < 10000 then
                set @assent_at_noting = concat(@assent_at_noting', if(old_key = 'null', '', replace(item, '?', old_key)),
                    if(new_key = 'null', '', replace(item, '?', new_key)), classes,
                    '), @assent_at_noted_rows = @assent_at_noted_rows + 1;
                if @assent_at_noted_rows % 64 = 0 then
                    set @assent_at_noted = concat(@assent_at_noted, @assent_at_noting), @assent_at_noting = '''';
                end if;
            end if;
        end if;');
end
--//
--if mariadb
drop function if exists assent_at_note
--//
--end
-- A row that another transaction of Seata held is taken over: the coordinator has let it go, and its
-- undo_log is about to be cleared.  Within a transaction it stays with its first branch, which is the last
-- one to be taken back.
create or replace procedure assent_at_logged(x varchar(128) charset utf8mb4, b varchar(20) charset utf8mb4)
modifies sql data
begin
    declare own varchar(140) charset utf8mb4 default concat('seata:', x, ':');
    declare said text charset utf8mb4 default case
        when @assent_at_seata is null then concat('nobody knows which rows this session has changed for ', x,
            ': add sessionVariables=@assent_at_seata=1 to the URL of the service')
        when @assent_at_noted_rows >= 10000 then concat(x, ' has changed too many rows') end;
--if mysql
    if said is null and assent_at_turns() is null then
        call assent_at_report_missing_turns();
    end if;
--end
    if @assent_at_noted_rows > 0 and @assent_at_noted_turns <=> assent_at_turns() or @assent_at_seata is null then
        if said is not null then
            signal sqlstate 'ZA004' set message_text = said;
        end if;
        insert into assent_at_branch (xid, branch, state, token, owner) values (concat(own, b), '', 1, 0, session_user());
        insert into assent_at_lock (hash, tbl, xid)
            select distinct unhex(h), t, concat(own, b)
            from json_table(concat('[0', @assent_at_noted, @assent_at_noting, ']'), '$[*]'
                            columns (t int path '$[0]', h char(32) path '$[1]')) j where h is not null order by 1
--if mariadb
            on duplicate key update seq = null, xid = if(left(xid, char_length(own)) = own, xid, concat(own, b));
--else
            on duplicate key update xid = if(left(xid, char_length(own)) = own, xid, concat(own, b));
--end
    end if;
end
--//
-- `name`: 'seata:XID:BRANCH'.
create or replace procedure assent_at_free(name varchar(160) charset utf8mb4) modifies sql data
begin
    delete from assent_at_lock where xid = name;
    delete from assent_at_branch where xid = name and branch = '';
end
--//
-- In place of the triggers that assent_at_enrol() gives to other tables.  Tables that were enrolled by an
-- earlier version do not note anything yet.
create or replace procedure assent_at_enrol_log(t varchar(64) charset utf8mb4, n int) reads sql data
    select 'set sql_mode = ''NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION''' as statement
    union all select assent_at_replace_trigger(concat('assent_at_', n, '_insert'), concat('after insert on ', assent_at_quote(t),
        ' for each row begin if new.log_status = 0 then call assent_at_logged(new.xid, new.branch_id); end if; end'))
    union all select assent_at_replace_trigger(concat('assent_at_', n, '_delete'), concat('after delete on ', assent_at_quote(t),
        ' for each row call assent_at_free(concat(''seata:'', old.xid, '':'', old.branch_id))'))
--if mariadb
    union all select assent_at_trigger(e.tbl, e.id, lower(g.event_manipulation)) from assent_at_enrolled e
        join information_schema.triggers g on g.trigger_schema = database() and g.event_object_table = e.tbl
        and g.trigger_name like 'assent\_at\_%' and g.action_statement not like '%@assent\_at\_seata%'
        where g.action_timing = 'AFTER' and not assent_at_is_log(e.tbl)
--end
    union all select concat('update assent_at_enrolled set number = 3, shape = ', assent_at_shape(t), ' where id = ', n)
    union all select 'set sql_mode = default'
--//
--if mysql
-- The triggers of a log do not depend on its shape, which release 4 hashed with MD5.
update assent_at_enrolled set shape = assent_at_shape(tbl) where number = 3 and assent_at_is_log(tbl)
--//
--end
set sql_mode = default
