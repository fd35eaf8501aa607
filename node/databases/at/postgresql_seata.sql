-- Rows that Java services with Seata's client hold (docs/migrate/seata.md), for the triggers of postgresql.sql.
--
-- Such a service changes rows, has them locked by the coordinator, writes a row into its undo_log and
-- commits, all in one transaction.  So that row tells whose the changes were:
--
--     changes of rows    the session is marked (assent_at.seata): check_keys() notes their keys
--     insert, undo_log   the noted rows are held by 'seata:XID:BRANCH'
--     delete, undo_log   they are free: the service has taken the branch back, or forgets it after the commit
--
-- Between services the coordinator decides, so marked sessions pass rows that are held like this.
create or replace function assent_at.is_log(rel regclass) returns boolean language sql stable as $$
    select count(*) = 4 from pg_catalog.pg_attribute where attrelid = rel and not attisdropped
    and attname in ('xid', 'branch_id', 'rollback_info', 'log_status') $$
--//
-- The list ends when it is full, and logged() refuses it.
create or replace function assent_at.note(tbl integer, keys text[]) returns void language plpgsql as $$
declare
    noted text := coalesce(current_setting('assent_at.noted', true), '');
begin
    if octet_length(noted) < 400000 then
        perform set_config('assent_at.noted', noted || coalesce((select string_agg(jsonb_build_array(tbl, k)::text || ',', '')
                                                                 from (select distinct unnest(keys) k) u), ''), true);
    end if;
end $$
--//
-- A row that another transaction of Seata held is taken over: the coordinator has let it go, and its
-- undo_log is about to be cleared.  Within a transaction it stays with its first branch, which is the last
-- one to be taken back.
create or replace function assent_at.logged() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
declare
    noted text := coalesce(current_setting('assent_at.noted', true), '');
    x text := 'seata:' || new.xid || ':';
begin
    if coalesce(current_setting('assent_at.seata', true), '') = '' then
        raise exception 'nobody knows which rows this session has changed for %', new.xid using errcode = 'ZA004',
            hint = format('Mark the account of the service: alter role %I set assent_at.seata = ''yes''.', session_user);
    end if;
    if octet_length(noted) >= 400000 then
        raise exception '% has changed too many rows', new.xid using errcode = 'ZA004';
    end if;
    if noted <> '' then
        insert into assent_at.branch (xid, branch, state, token) values (x || new.branch_id, '', 1, 0);
        insert into assent_at.lock as l (tbl, key, xid)
            select distinct (e->>0)::integer, e->>1, x || new.branch_id
            from jsonb_array_elements(('[' || rtrim(noted, ',') || ']')::jsonb) e order by 1, 2
            on conflict (tbl, key) do update set xid = excluded.xid
            where starts_with(l.xid, 'seata:') and not starts_with(l.xid, x);
    end if;
    return null;
end $$
--//
-- `name`: 'seata:XID:BRANCH'.
create or replace function assent_at.free(name text) returns void language plpgsql set lock_timeout = '2s'
set enable_seqscan = off as $$
begin
    delete from assent_at.lock l where l.xid = free.name;
    delete from assent_at.branch b where b.xid = free.name and b.branch = '';
end $$
--//
create or replace function assent_at.unlogged() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp as $$
begin
    perform assent_at.free('seata:' || old.xid || ':' || old.branch_id);
    return null;
end $$
--//
-- In place of the triggers that enrol() gives to other tables.  Tables that were enrolled by an earlier
-- version do not note anything yet.
create or replace function assent_at.enrol_log(rel regclass) returns void language plpgsql as $$
declare
    old regclass;
begin
    insert into assent_at.enrolled (tbl, pk, number) values (rel, '', 3) on conflict do nothing;
    perform assent_at.drop_triggers(rel);
    execute format('create trigger "RI_assent_at_logged" after insert on %s for each row when (new.log_status = 0) '
                   'execute function assent_at.logged()', rel);
    execute format('create trigger "RI_assent_at_unlogged" after delete on %s for each row '
                   'execute function assent_at.unlogged()', rel);
    for old in select e.tbl from assent_at.enrolled e join pg_catalog.pg_class c on c.oid = e.tbl
               join pg_catalog.pg_proc p on p.oid = to_regproc('assent_at.check_' || e.id)
               where p.prosrc not like '%assent_at.seata%' loop
        perform assent_at.enrol(old::text);
    end loop;
end $$
--//
revoke all on function assent_at.logged(), assent_at.unlogged(), assent_at.free(text), assent_at.enrol_log(regclass),
    assent_at.note(integer, text[]), assent_at.is_log(regclass) from public
