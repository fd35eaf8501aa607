-- Enrolment on PostgreSQL: which tables can be covered, and the triggers that they get (postgresql.sql).
-- Why rows of a table could not be taken back exactly; no rows: they can.
create or replace function assent_at.obstacles(rel regclass) returns setof text language plpgsql stable as $$
declare
    c pg_catalog.pg_class;
begin
    select * into strict c from pg_catalog.pg_class where oid = rel;
    if c.relkind not in ('r', 'p') then
        return next 'it is not a table';
        return;
    end if;
    if c.relnamespace in ('assent_at'::regnamespace, 'pg_catalog'::regnamespace) then
        return next 'it belongs to the system or to assent';
    end if;
    if c.relispartition then
        return next format('it is a partition: enrol %s', (select inhparent::regclass from pg_catalog.pg_inherits
                                                          where inhrelid = rel));
    elsif c.relkind = 'r' and exists (select from pg_catalog.pg_inherits where inhparent = rel) then
        return next 'other tables inherit from it, and its triggers do not see their rows';
    end if;
    if c.relpersistence <> 'p' then
        return next 'it is temporary or unlogged, so a crash empties it';
    end if;
    if not exists (select from pg_catalog.pg_index where indrelid = rel and indisprimary) and not assent_at.is_log(rel) then
        return next 'it has no primary key';
    end if;
    return query
        select format('column %I has the type %s, whose values cannot be written back', attname, format_type(atttypid, null))
        from pg_catalog.pg_attribute where attrelid = rel and attnum > 0 and not attisdropped
        and (atttypid::regtype::text = any ('{pg_node_tree,pg_ndistinct,pg_dependencies,pg_mcv_list,'
                                            'pg_brin_bloom_summary,pg_brin_minmax_multi_summary,pg_ddl_command}'::text[])
             or attgenerated = 'v');
    return query
        select format('%s refers to it with a cascade (%I) and is not enrolled: enrol it first', conrelid::regclass, conname)
        from pg_catalog.pg_constraint where confrelid = rel and conrelid <> rel and contype = 'f'
        and conparentid = 0 and (confdeltype in ('c', 'n', 'd') or confupdtype in ('c', 'n', 'd'))
        and not exists (select from assent_at.enrolled e where e.tbl = conrelid);
    if not (has_table_privilege(rel, 'select') and has_table_privilege(rel, 'insert')
            and has_table_privilege(rel, 'update') and has_table_privilege(rel, 'delete')) then
        return next format('%I may not read and change all its rows', current_user);
    end if;
end $$
--//
-- The key's columns in their order; `side` is put before each: 'old.', 't.'.
create or replace function assent_at.key_columns(rel regclass, side text) returns text language sql stable as $$
    select string_agg(side || quote_ident(a.attname), ', ' order by k.n)
    from pg_catalog.pg_index i cross join unnest(i.indkey::int2[]) with ordinality k (attnum, n)
    join pg_catalog.pg_attribute a on a.attrelid = rel and a.attnum = k.attnum
    where i.indrelid = rel and i.indisprimary $$
--//
-- Can no key be too long for the index?
create or replace function assent_at.key_is_short(rel regclass) returns boolean language sql stable as $$
    select bool_and(a.atttypid = any ('{int2,int4,int8,bool,uuid,date,timestamp,timestamptz}'::regtype[])) and count(*) < 20
    from pg_catalog.pg_index i join pg_catalog.pg_attribute a on a.attrelid = rel and a.attnum = any (i.indkey)
    where i.indrelid = rel and i.indisprimary $$
--//
-- Names only those that exist, because DROP TRIGGER keeps even readers out.
create or replace function assent_at.drop_triggers(rel regclass) returns void language plpgsql as $$
declare
    t name;
begin
    for t in select tgname from pg_catalog.pg_trigger where tgrelid = rel
             and tgname like 'RI\_assent\_at\_%' loop
        execute format('drop trigger %I on %s', t, rel);
    end loop;
end $$
--//
-- Enrol a table, or bring an enrolled one up to date.  All is done when it returns; it has no plan
-- to run.
create or replace function assent_at.enrol(tbl text) returns setof text language plpgsql
set lock_timeout = '5s' as $$
declare
    rel regclass := to_regclass(tbl);
    n integer;
    reasons text;
    old_key text;
    new_key text;
    event text;
    rows text;
    settings text;
begin
    if rel is null then
        raise exception 'there is no table %', tbl using errcode = 'ZA004';
    end if;
    select string_agg(o, '; ') into reasons from assent_at.obstacles(rel) o;
    if reasons is not null then
        raise exception '% cannot be enrolled: %', rel, reasons using errcode = 'ZA004';
    end if;
    if assent_at.is_log(rel) then
        perform assent_at.enrol_log(rel);
        return;
    end if;
    settings := assent_at.settings(rel);
    old_key := assent_at.key_columns(rel, 'old.');
    new_key := assent_at.key_columns(rel, 'new.');
    insert into assent_at.enrolled as e (tbl, pk, number) values (rel, assent_at.key_columns(rel, ''), 2)
        on conflict on constraint enrolled_tbl_key do update set pk = excluded.pk, number = excluded.number
        returning e.id into n;

    execute format($f$
create or replace function assent_at.capture_%1$s() returns trigger language plpgsql security definer %4$s as $body$
declare
    shape pg_catalog.int8;
begin
    -- Most rows are changed once, keep their key, and have the columns that they had when this was made.
    if assent_at.shape_known(%6$s::pg_catalog.oid) operator(pg_catalog.=) %5$s and tg_relid operator(pg_catalog.=) %6$s::pg_catalog.oid
       and (tg_op operator(pg_catalog.<>) 'UPDATE' or row(%2$s)::pg_catalog.text operator(pg_catalog.=) row(%3$s)::pg_catalog.text)%7$s then
        insert into assent_at.lock (tbl, key, xid, seq, branch, rel, shape, old, new) values (%1$s,
            case when tg_op operator(pg_catalog.=) 'INSERT' then row(%3$s) else row(%2$s) end::pg_catalog.text,
            pg_catalog.current_setting('assent_at.xid'), pg_catalog.nextval('assent_at.undo_seq_seq'),
            pg_catalog.current_setting('assent_at.branch'), %6$s, %5$s, old::pg_catalog.text, new::pg_catalog.text)
            on conflict do nothing;
        if found then
            return null;
        end if;
    end if;
    shape := assent_at.shape_noted(tg_relid);
    perform assent_at.capture(%1$s, tg_relid, shape, tg_op,
        case when tg_op operator(pg_catalog.<>) 'INSERT' then row(%2$s)::pg_catalog.text end,
        case when tg_op operator(pg_catalog.<>) 'DELETE' then row(%3$s)::pg_catalog.text end,
        case when shape operator(pg_catalog.=) %5$s then old::pg_catalog.text
             when tg_op operator(pg_catalog.<>) 'INSERT' then assent_at.text_of(old) end,
        case when shape operator(pg_catalog.=) %5$s then new::pg_catalog.text
             when tg_op operator(pg_catalog.<>) 'DELETE' then assent_at.text_of(new) end);
    return null;
end $body$ $f$, n, old_key, new_key, settings, assent_at.shape(rel), rel::oid, case when not assent_at.key_is_short(rel) then
        format(' and pg_catalog.octet_length(case when tg_op operator(pg_catalog.=) ''INSERT'' then row(%s) else row(%s) end'
               '::pg_catalog.text) operator(pg_catalog.<=) 1000', new_key, old_key) end);

    -- Once a statement, over all its rows at a time; tables of partitions allow it only row by row.
    execute format($f$
create or replace function assent_at.check_%1$s() returns trigger language plpgsql security definer %4$s
set enable_seqscan = off as $body$
#variable_conflict use_column
declare
    gone pg_catalog.text[];
    come pg_catalog.text[];
begin
    if pg_catalog.current_setting('assent_at.xid', true) operator(pg_catalog.<>) '' then
        return null; -- the other trigger holds the rows
    end if;
    if pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.~~) 'read %%'
       and not exists (select from assent_at.lock where tbl operator(pg_catalog.=) %1$s)
       and coalesce(pg_catalog.current_setting('assent_at.restoring', true), '') operator(pg_catalog.=) ''
       and coalesce(pg_catalog.current_setting('assent_at.seata', true), '') operator(pg_catalog.=) '' then
        return null;
    end if;
    if tg_level operator(pg_catalog.=) 'ROW' then
        if tg_op operator(pg_catalog.<>) 'INSERT' then
            gone := array[assent_at.key(row(%2$s)::pg_catalog.text)];
        end if;
        if tg_op operator(pg_catalog.<>) 'DELETE' then
            come := array[assent_at.key(row(%3$s)::pg_catalog.text)];
        end if;
    else
        if tg_op operator(pg_catalog.<>) 'INSERT' then
            gone := array(select assent_at.key(row(%2$s)::pg_catalog.text) from old_rows old);
        end if;
        if tg_op operator(pg_catalog.<>) 'DELETE' then
            come := array(select assent_at.key(row(%3$s)::pg_catalog.text) from new_rows new);
        end if;
    end if;
    perform assent_at.check_keys(%1$s, gone, come);
    return null;
end $body$ $f$, n, old_key, new_key, settings);

    -- Triggers fire in the order of their names.  These come after those of foreign keys, so that
    -- the rows of a cascade are taken back after the row that caused it, and before the user's own.
    perform assent_at.drop_triggers(rel);
    execute format('create trigger "RI_assent_at_capture" after insert or update or delete on %s for each row '
                   'when (assent_at.inside()) execute function assent_at.capture_%s()', rel, n);
    for event, rows in select * from (values ('insert', 'new table as new_rows'), ('delete', 'old table as old_rows'),
                       ('update', 'old table as old_rows new table as new_rows')) v loop
        execute format('create trigger "RI_assent_at_check_%s" after %1$s on %s %s '
                       'execute function assent_at.check_%s()', event, rel, case
                       when (select relkind from pg_catalog.pg_class where oid = rel) = 'p' then 'for each row'
                       else 'referencing ' || rows || ' for each statement' end, n);
    end loop;
    execute format('create trigger "RI_assent_at_truncate" before truncate on %s for each statement '
                   'execute function assent_at.check_truncate(%s)', rel, n);
    -- A session that plays a replica skips ordinary triggers.  A branch must not; replication has
    -- no xid.
    execute format('alter table %s enable always trigger "RI_assent_at_capture"', rel);
end $$
--//
-- Take a table out again, when no transaction needs its triggers any more.
create or replace function assent_at.drop(tbl text) returns setof text language plpgsql set lock_timeout = '5s' as $$
declare
    e assent_at.enrolled;
    holder text;
begin
    select * into e from assent_at.enrolled r where r.tbl = to_regclass(drop.tbl) or r.tbl::text = drop.tbl;
    if not found then
        raise exception '% is not enrolled', tbl using errcode = 'ZA004';
    end if;
    if exists (select from pg_catalog.pg_class where oid = e.tbl) then
        execute format('lock table %s in share row exclusive mode', e.tbl);
    end if;
    select h.xid into holder from (select l.xid from assent_at.lock l where l.tbl = e.id union all
        select b.xid from assent_at.branch b where e.pk = '' and b.state = 1 and b.branch = '') h limit 1;
    if found then
        raise exception '% is still needed by the global transaction %', e.tbl, holder
            using errcode = 'lock_not_available', hint = 'Try again when that transaction has ended.';
    end if;
    perform assent_at.drop_triggers(e.tbl);
    execute format('drop function if exists assent_at.capture_%s()', e.id);
    execute format('drop function if exists assent_at.check_%s()', e.id);
    delete from assent_at.enrolled r where r.id = e.id;
end $$
--//
-- What stands between the enrolled tables and an exact way back; no rows: nothing.
create or replace function assent_at.verify() returns table (tbl text, problem text) language plpgsql as $$
declare
    e assent_at.enrolled;
begin
    for e in select * from assent_at.enrolled order by id loop
        tbl := e.tbl::text;
        if not exists (select from pg_catalog.pg_class where oid = e.tbl) then
            problem := 'the table is gone: drop it by this number';
            return next;
            continue;
        end if;
        return query select e.tbl::text, o from assent_at.obstacles(e.tbl) o;
        if (select count(*) from pg_catalog.pg_trigger where tgrelid = e.tbl and tgenabled in ('O', 'A')
            and tgname like 'RI\_assent\_at\_%') < (case when e.pk = '' then 2 else 5 end) then
            problem := 'a trigger is missing or disabled: enrol it again';
            return next;
        end if;
        if e.pk is distinct from assent_at.key_columns(e.tbl, '') and e.pk <> '' then
            problem := 'its primary key has changed: enrol it again';
            return next;
        end if;
        if e.number not in (1, 2) then
            problem := 'its triggers are of another version: enrol it again';
            return next;
        end if;
    end loop;
    return query
        select u.rel::text, format('it was altered while %s could still be rolled back: only by hand now', u.xid)
        from (select xid, rel, shape from assent_at.undo union select xid, rel, shape from assent_at.lock where seq is not null) u
        where u.shape is distinct from assent_at.shape(u.rel) group by u.rel, u.xid;
end $$
