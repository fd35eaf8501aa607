-- Rollback on MariaDB: restores the rows that the triggers of mariadb.sql have recorded.
-- Make the row with key `k` what `want` says; NULL: absent.  `had`: there is a row with this key.
create or replace procedure assent_at_put(t varchar(70) charset utf8mb4, k text charset utf8mb4,
    want longtext charset utf8mb4, had bool) modifies sql data
begin
    declare command longtext charset utf8mb4 default case
        when want is null then concat('delete from ', t, ' where ', k)
        when had then concat('update ', t, ' set ', want, ' where ', k)
        else concat('insert into ', t, ' set ', want) end;
    execute immediate command;
end
--//
-- A branch of the same transaction may commit while others are taken back: then all begins again.
create or replace procedure assent_at_no_newcomer(x varchar(128) charset utf8mb4) reads sql data
begin
    declare said text charset utf8mb4 default concat('another branch of ', x, ' has just committed');
    if exists (select 1 from assent_at_branch where xid = x and state = 1) then
        signal sqlstate 'HY000' set mysql_errno = 1205, message_text = said;
    end if;
end
--//
-- Compare the rows that `x` changed with how it left them (newest), or with how it found them.  The
-- first one that differs is refused (newest), or all that differ are written again.
create or replace procedure assent_at_compare(x varchar(128) charset utf8mb4, newest bool) modifies sql data
begin
    declare image longtext charset utf8mb4;
    declare said text charset utf8mb4;
    declare last int default 0;
    for r in (select u.tbl, e.tbl name, concat('`', replace(e.tbl, '`', '``'), '`') quoted, u.k,
              if(newest, if(u.new_key = u.k, u.new, null), if(u.old_key = u.k, u.old, null)) want
              from (select *, row_number() over (partition by tbl, k order by if(newest, -seq, seq)) place from (
                        select u.*, old_key k from assent_at_undo u where xid = x and old_key is not null
                        union all select u.*, new_key from assent_at_undo u
                        where xid = x and new_key is not null and not new_key <=> old_key) b) u
              join assent_at_enrolled e on e.id = u.tbl where place = 1 order by u.tbl, u.k) do
        if r.tbl <> last then
            set image = assent_at_image(r.name, '', false), last = r.tbl;
        end if;
        set @assent_at_found = null;
        execute immediate concat('select ', image, ' into @assent_at_found from ', r.quoted, ' where ', r.k, ' for update');
        if not @assent_at_found <=> r.want and not newest then
            call assent_at_put(r.quoted, r.k, r.want, @assent_at_found is not null);
        elseif not @assent_at_found <=> r.want then
            call assent_at_no_newcomer(x);
            set said = concat('row ', left(assent_at_readable(r.k), 150), ' of ', r.name, ' was changed after ', x,
                              ' had committed it; nothing was taken back');
            signal sqlstate 'ZA003' set message_text = said;
        end if;
    end for;
end
--//
-- Undo step by step, the last change first: every state on the way has existed, so constraints hold.
create or replace procedure assent_at_take_back(x varchar(128) charset utf8mb4) modifies sql data
begin
    declare said text charset utf8mb4;
    declare exit handler for 1062, 1451, 1452, 4025 begin
        get diagnostics condition 1 said = message_text;
        set said = left(concat('the rows of ', x, ' cannot be taken back: ', said), 500);
        signal sqlstate 'ZA003' set message_text = said;
    end;
    set said = (select min(e.tbl) from (select distinct tbl, shape from assent_at_undo where xid = x) u
                left join assent_at_enrolled e on e.id = u.tbl where not u.shape <=> assent_at_shape(e.tbl));
    if said is not null then
        set said = concat('table ', said, ' was altered after ', x, ' had changed it: take its rows back by hand');
        signal sqlstate 'ZA004' set message_text = said;
    end if;
    call assent_at_compare(x, true);
    for u in (select op, old_key, new_key, old, concat('`', replace(e.tbl, '`', '``'), '`') t
              from assent_at_undo u join assent_at_enrolled e on e.id = u.tbl where xid = x order by seq desc) do
        call assent_at_put(u.t, ifnull(u.new_key, u.old_key), u.old, u.op <> 'd');
    end for;
    -- Triggers of the user's own ran too, and may have changed rows that were back already.
    if exists (select 1 from information_schema.triggers where trigger_schema = database()
               and trigger_name not like 'assent\_at\_%' and event_object_table in (
                   select e.tbl from assent_at_undo u join assent_at_enrolled e on e.id = u.tbl where u.xid = x)) then
        call assent_at_compare(x, false);
    end if;
end
--//
-- The decision is rollback: give the rows of the transaction back as it found them, all or none.
-- It takes back all its branches in this database at once, because one may have changed what
-- another one left.
create or replace procedure assent_at_restore(x varchar(128) charset utf8mb4, b varchar(128) charset utf8mb4)
modifies sql data
begin
    declare s int;
    declare wait_s int default @@innodb_lock_wait_timeout;
    declare zone varchar(64) default @@time_zone;
    declare exit handler for sqlexception begin
        rollback;
        set @assent_at_restoring = null, innodb_lock_wait_timeout = wait_s, time_zone = zone;
        resignal;
    end;
    set innodb_lock_wait_timeout = 2, time_zone = '+00:00', @assent_at_xid = null, @assent_at_restoring = x;
    set transaction isolation level read committed;
    start transaction;
    insert into assent_at_branch (xid, branch, state, token) values (x, b, 4, 0) on duplicate key update calls = calls + 1;
    set s = (select state from assent_at_branch where xid = x and branch = b for update);
    if s = 1 then
        update assent_at_branch set state = 3, update_time = now(6) where xid = x and state = 1;
        insert into assent_at_undo (seq, xid, branch, tbl, shape, op, old_key, new_key, old, new)
            select seq, xid, ifnull(branch, ''), tbl, shape, if(old is null, 'i', if(new is null, 'd', 'u')),
                   if(old is null, null, held_key), if(new is null, null, held_key), old, new
            from assent_at_lock where xid = x and seq is not null;
        call assent_at_take_back(x);
        delete from assent_at_undo where xid = x;
        delete from assent_at_lock where xid = x;
        call assent_at_no_newcomer(x);
    end if;
    commit;
    set @assent_at_restoring = null, innodb_lock_wait_timeout = wait_s, time_zone = zone;
    select x as xid, b as branch, if(s = 2, 'COMMITTED', 'DONE') as result;
end
--//
insert ignore into assent_at_release (number) values (2)
