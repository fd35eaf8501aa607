-- What AT mode on MySQL 8.0.29 and later has in place of the parts of mariadb*.sql that are for MariaDB only.
--
-- MySQL has no sequences, so every change is a row of `assent_at_undo`, and locks hold none.  A session cannot count
-- its transactions, but the Performance Schema numbers them.  An error message has at most 128 characters.
--
-- MySQL 9.6 has no MD5.  embed.cmake replaces each call of it by the first half of SHA-256.
--
-- Sessions share the compiled triggers, and MySQL 8.4 keeps two things from the session before: the result of
-- ps_current_thread_id(), and a pointer to a user variable that is the DEFAULT of several variables in one DECLARE.
-- The second crashes the server.  Use neither.
--
-- The query for the number of the session's open transaction, for triggers.
create or replace function assent_at_turns_query() returns text charset utf8mb4 deterministic
    return concat('select max(event_id) from performance_schema.events_transactions_current ',
                  'where thread_id = ps_thread_id(connection_id()) and state = ''ACTIVE''')
--//
-- Its result.  NULL: no transaction has begun, or the server does not tell.
create or replace function assent_at_turns() returns bigint reads sql data
begin
    declare exit handler for 1142, 3182 return null; -- no privilege; no Performance Schema
    return (select max(event_id) from performance_schema.events_transactions_current
            where thread_id = ps_thread_id(connection_id()) and state = 'ACTIVE');
end
--//
create or replace procedure assent_at_report_missing_turns() no sql
    signal sqlstate 'ZA004' set message_text =
        'performance_schema.events_transactions_current must be enabled, and the account of the resource needs SELECT on it'
--//
-- See mariadb.sql for the next two.
create or replace procedure assent_at_enter(x varchar(300) charset utf8mb4, b varchar(128) charset utf8mb4, token bigint)
modifies sql data
begin
    declare said text charset utf8mb4;
    declare earlier bigint;
    declare exit handler for 1048, 1062 call assent_at_was_here(x, b);
    if @assent_at_turns is not null then
        set @assent_at_xid = if(@assent_at_turns <=> assent_at_turns(), @assent_at_xid, null);
    end if;
    if ifnull(b, '') = '' then
        set b = substring_index(x, ':', -1), x = left(x, char_length(x) - char_length(b) - 1);
    end if;
    begin -- outside a transaction no savepoint is kept
        declare exit handler for 1305 set said = 'begin a transaction first: a branch is one transaction';
        savepoint assent_at;
        release savepoint assent_at;
        if @assent_at_xid <> '' and binary @assent_at_xid <> x then
            set said = concat('this transaction is a branch of ', @assent_at_xid, ' already');
        end if;
    end;
    if said is not null then
        signal sqlstate 'ZA004' set message_text = said;
    end if;
    call assent_at_read_counters(@assent_at_writes, @assent_at_changes, @assent_at_undone, @assent_at_temporaries);
    if @assent_at_managed is null and @assent_at_writes <> ifnull(@assent_at_checked_writes, 0)
            and (@assent_at_xid is null or @assent_at_checked) then
        call assent_at_count_engines(earlier);
    end if;
    insert into assent_at_branch (xid, branch, state, token, owner, update_time)
        values (if(x like binary 'assent:%', x, null), nullif(b, ''), 1, ifnull(token, 0), session_user(), utc_timestamp(6));
    set @assent_at_xid = x, @assent_at_branch = b, @assent_at_turns = null, @assent_at_second = null, @assent_at_checked = false,
        @assent_at_saved = @assent_at_managed is null, @assent_at_open_ended = false;
    if earlier > 0 then
        call assent_at_assess_earlier_work(earlier);
    end if;
    if @assent_at_saved then
        set @assent_at_turns = assent_at_turns(); -- without autocommit the transaction may only just have begun
        savepoint assent_at_branch;
    end if;
end
--//
create or replace procedure assent_at_begin(x varchar(300) charset utf8mb4, b varchar(128) charset utf8mb4, token bigint)
modifies sql data
begin
    declare exit handler for sqlexception begin
        set @assent_at_xid = null;
        resignal;
    end;
    call assent_at_enter(x, b, token);
    if @assent_at_turns is null then
        call assent_at_report_missing_turns();
    end if;
end
--//
-- The JSON value that an image holds as text.  As in a dump, the text does not tell a DECIMAL from a double or a date
-- from a string.  So a column that has this value already keeps what it has.
create or replace function assent_at_parse_json(present json, wanted longtext charset utf8mb4) returns json deterministic
    return if(binary cast(cast(concat(present) as json) as char charset utf8mb4) = wanted, present, cast(wanted as json))
--//
-- The condition that this event removes a JSON value that its text would not give back; NULL: it cannot.
create or replace function assent_at_loses_json(t varchar(64) charset utf8mb4, event varchar(6) charset utf8mb4)
returns longtext charset utf8mb4 reads sql data
begin
    declare differ text charset utf8mb4 default 'not (old.? <=> # and binary concat(old.?) <=> binary concat(#))';
    declare test text charset utf8mb4 default concat(if(event = 'update', concat(replace(differ, '#', 'new.?'), ' and '), ''),
        replace(differ, '#', 'cast(concat(old.?) as json)'));
    set group_concat_max_len = 16777216;
    return (select group_concat(replace(test, '?', assent_at_quote(column_name)) separator ' or ') from information_schema.columns
            where table_schema = database() and table_name = t and data_type = 'json' and is_generated = 'NEVER' and event <> 'insert');
end
--//
-- Triggers up to release 7 do not test that.
create or replace function assent_at_lacks_json_test(t varchar(64) charset utf8mb4) returns bool reads sql data
    return assent_at_loses_json(t, 'delete') is not null and exists (
        select 1 from information_schema.triggers where event_object_schema = database() and event_object_table = t
        and action_timing = 'AFTER' and event_manipulation <> 'INSERT' and trigger_name like 'assent\_at\_%'
        and action_statement not like '%set calls = -1%')
--//
-- A trigger cannot be replaced in one statement.  It has two names in turn, so that the table is never without it.
-- While both exist, changes are recorded twice, which a rollback tolerates.
create or replace function assent_at_replace_trigger(name varchar(64) charset utf8mb4, definition longtext charset utf8mb4)
returns longtext charset utf8mb4 reads sql data
begin
    declare second varchar(64) charset utf8mb4 default concat(name, '_2');
    if (select group_concat(trigger_name) = name from information_schema.triggers
        where trigger_schema = database() and trigger_name in (name, second)) then
        return concat('create trigger ', second, ' ', definition, '; drop trigger if exists ', name);
    end if;
    return concat('drop trigger if exists ', name, '; create trigger ', name, ' ', definition, '; drop trigger if exists ', second);
end
--//
create or replace function assent_at_drop_trigger(name varchar(64) charset utf8mb4) returns text charset utf8mb4 deterministic
    return concat('drop trigger if exists ', name, '; drop trigger if exists ', name, '_2')
--//
-- One of the three triggers of a table.  It calls no routine, because a dump has none by default.
--
-- A row has up to four locks: its keys before and after, and their classes (assent_at_key_class()).  A lock of a
-- transaction that has ended holds nothing.  The snapshot is asked first whether the holder is open: a locking read
-- would wait for a branch that is just being ended, and that may wait for this lock.
create or replace function assent_at_trigger(t varchar(64) charset utf8mb4, n int, event varchar(6) charset utf8mb4)
returns longtext charset utf8mb4 reads sql data
begin
    declare body longtext charset utf8mb4 default 'after ASSENT_EVENT on ASSENT_TABLE for each row begin
    declare key_before text charset utf8mb4 collate utf8mb4_0900_bin default ASSENT_OLD_KEY;
    declare key_after text charset utf8mb4 collate utf8mb4_0900_bin default ASSENT_NEW_KEY;
    declare moved bool default not key_before <=> key_after;
    declare own, holder varchar(128) charset utf8mb4 collate utf8mb4_0900_bin;
    declare row_before, row_after, said, literal longtext charset utf8mb4;
    declare lock_hash binary(16);
    declare i, met int default 0;
    declare turn bigint;
    set own = @assent_at_xid;
    if own is not null and @assent_at_turns is not null then
        set turn = (ASSENT_TURNS);
        if turn is null then
            signal sqlstate ''ZA004'' set message_text = ''performance_schema.events_transactions_current has been disabled'';
        elseif turn <> @assent_at_turns then
            set own = null, @assent_at_xid = null;
        end if;
    end if;
    if own is not null then
        select count(*) into met from assent_at_branch where xid = own and branch = @assent_at_branch and state = 1;
        if met = 0 then
            set own = null, @assent_at_xid = null;
        elseif not @assent_at_second <=> unix_timestamp() or ifnull(find_in_set(ASSENT_ID, @assent_at_seen), 0) = 0 then
            if ASSENT_SHAPE <> (select bit_xor(cast(conv(left(md5(concat_ws(''|'', ordinal_position, column_name, column_type,
                    ifnull(collation_name, ''''), column_key = ''PRI'', generation_expression = '''')), 16), 16, 10) as unsigned))
                    from information_schema.columns where table_schema = database() and table_name = ASSENT_QUOTED) then
                signal sqlstate ''ZA004'' set message_text = ASSENT_ALTERED;
            end if;
            set @assent_at_seen = concat(if(@assent_at_second <=> unix_timestamp(), ifnull(@assent_at_seen, ''''), ''''), '','', ASSENT_ID),
                @assent_at_second = unix_timestamp();
        end if;
    end if;
    each_lock: while i < if(moved, ASSENT_LOCKS, 1) do
        set i = i + 1, holder = null;
        set lock_hash = unhex(md5(concat(''ASSENT_ID '',
            case i when 1 then key_before when 2 then key_after when 3 then ASSENT_OLD_CLASS else ASSENT_NEW_CLASS end)));
        if lock_hash is null then
            iterate each_lock;
        elseif own is not null then
            insert into assent_at_lock (hash, tbl, xid) values (lock_hash, ASSENT_ID, own) on duplicate key update calls = calls + 1;
            if row_count() = 1 then
                iterate each_lock;
            end if;
        end if;
        select max(xid) into holder from assent_at_lock where hash = lock_hash for share;
        if holder is null or holder <=> own or holder <=> @assent_at_restoring
                or own is null and @assent_at_seata is not null and holder like ''seata:%'' then
            iterate each_lock;
        end if;
        select count(*) into met from assent_at_branch force index (primary) where xid = holder and state = 1;
        if met = 0 then
            select count(*) into met from assent_at_branch b force index (primary) where xid = holder and state = 1 for share;
        end if;
        if met > 0 then
            set said = replace(if(i = 1 or key_after is null, key_before, key_after), ''`'', '''');
            repeat -- texts instead of hexadecimal digits
                set literal = regexp_substr(said, ''(_[a-z0-9]+ )?x''''[0-9A-F]*'''''');
                set said = ifnull(replace(said, literal, concat(''"'',
                    ifnull(convert(unhex(regexp_substr(literal, ''(?<='''')[0-9A-F]*'')) using utf8mb4), ''?''), ''"'')), said);
            until literal is null end repeat;
            set literal = concat('' of '', ASSENT_QUOTED, '' is held by the global transaction '', holder);
            set said = left(concat(''row '', left(said, greatest(8, 124 - char_length(literal))), literal), 128);
            signal sqlstate ''HY000'' set mysql_errno = 1205, message_text = said;
        elseif own is not null then
            update assent_at_lock set xid = own where hash = lock_hash;
        end if;
    end while;
    if own is not null then
        set row_before = ASSENT_OLD_ROW, row_after = ASSENT_NEW_ROW;
        if isnull(row_before) <> isnull(key_before) or isnull(row_after) <> isnull(key_after) then
            signal sqlstate ''ZA004'' set message_text = ''the row is too large to be kept: raise max_allowed_packet'';
        end if;
        insert into assent_at_undo (xid, branch, tbl, shape, op, old_key, new_key, old, new)
            values (own, @assent_at_branch, ASSENT_ID, ASSENT_SHAPE, left(''ASSENT_EVENT'', 1), key_before, key_after, row_before, row_after);ASSENT_FLAG_JSON
    elseif @assent_at_seata is not null then
        ASSENT_NOTE
    end if;
end';
    declare old_key, new_key, old_row, new_row longtext charset utf8mb4 default 'null';
    declare old_class, new_class longtext charset utf8mb4;
    if event <> 'insert' then
        set old_key = assent_at_image(t, 'old.', true), old_row = assent_at_image(t, 'old.', false),
            old_class = assent_at_key_class(t, 'old.');
    end if;
    if event <> 'delete' then
        set new_key = assent_at_image(t, 'new.', true), new_row = assent_at_image(t, 'new.', false),
            new_class = assent_at_key_class(t, 'new.');
    end if;
    set body = replace(body, 'ASSENT_FLAG_JSON', ifnull(concat(' if ', assent_at_loses_json(t, event),
        ' then update assent_at_branch set calls = -1 where xid = own and branch = @assent_at_branch; end if;'), ''));
    set body = replace(body, 'ASSENT_NOTE', assent_at_note_keys(old_key, new_key, old_class, new_class));
    set body = replace(replace(body, 'ASSENT_MOVED', 'moved'), 'ASSENT_TURNS', assent_at_turns_query());
    set body = replace(body, 'ASSENT_LOCKS', if(ifnull(old_class, new_class) is null, 2, 4));
    set body = replace(replace(body, 'ASSENT_SHAPE', assent_at_shape(t)), 'ASSENT_ID', n);
    set body = replace(replace(body, 'ASSENT_EVENT', event), 'ASSENT_QUOTED', quote(t));
    set body = replace(body, 'ASSENT_ALTERED', quote(concat('table ', t, ' was altered after it was enrolled: enrol it again')));
    set body = replace(replace(body, 'ASSENT_OLD_CLASS', ifnull(old_class, 'null')), 'ASSENT_NEW_CLASS', ifnull(new_class, 'null'));
    set body = replace(replace(body, 'ASSENT_OLD_KEY', old_key), 'ASSENT_NEW_KEY', new_key);
    set body = replace(replace(body, 'ASSENT_OLD_ROW', old_row), 'ASSENT_NEW_ROW', new_row);
    return assent_at_replace_trigger(concat('assent_at_', n, '_', event), replace(body, 'ASSENT_TABLE', assent_at_quote(t)));
end
