-- Enrolment on PostgreSQL: which tables can be covered, and the triggers that they get (postgresql.sql).
--
-- The tables that hold its rows: itself, or its partitions.
create or replace function assent_at.leaves(rel regclass) returns setof regclass language sql stable as $$
    select c.oid::regclass from pg_catalog.pg_class c where c.relkind = 'r'
    and c.oid = any (rel::oid || array(select relid::oid from pg_catalog.pg_partition_tree(rel))) $$
--//
-- The name of a table may be that of a built-in type, such as line or money, which comes first in the search path.
create or replace function assent_at.row_type(rel oid) returns regtype language plpgsql stable as $$
begin
    return (select reltype from pg_catalog.pg_class where oid = rel);
end $$
--//
-- What would hide rows of one of these from a rollback, or replace its statements.
create or replace function assent_at.filters(rel regclass) returns setof text language sql stable as $$
    select format('row security of %s applies to %I: give that role BYPASSRLS', rel, current_user)
        where pg_catalog.row_security_active(rel)
    union all select format('the rule %I replaces %s on %s: drop the rule', rulename,
                            case ev_type when '2' then 'UPDATE' when '3' then 'INSERT' else 'DELETE' end, rel)
        from pg_catalog.pg_rewrite where ev_class = rel and is_instead and ev_type <> '1' and ev_enabled in ('O', 'A') $$
--//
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
        return next 'other tables inherit from it, and its triggers do not see their rows: make it a partitioned table '
            '(PARTITION BY, then ATTACH PARTITION), or enrol those tables and write to them directly';
    end if;
    if c.relpersistence <> 'p' then
        return next 'it is temporary or unlogged, so a crash empties it';
    end if;
    return query select format('its partition %s is unlogged, so a crash empties it', p)
        from assent_at.leaves(rel) p join pg_catalog.pg_class k on k.oid = p where p <> rel and k.relpersistence <> 'p';
    return query select f from assent_at.leaves(rel) p, assent_at.filters(p) f where not assent_at.is_log(rel) limit 8;
    if not exists (select from pg_catalog.pg_index where indrelid = rel and indisprimary) and not assent_at.is_log(rel) then
        return next format('it has no primary key: add one with ALTER TABLE %s ADD PRIMARY KEY', rel) || coalesce(
            ', and include the columns of its partition key, ' || pg_catalog.pg_get_partkeydef(rel), '');
    end if;
    return query
        select format('column %I has the type %s, whose values cannot be written back', attname, format_type(atttypid, null))
        from pg_catalog.pg_attribute where attrelid = rel and attnum > 0 and not attisdropped
        and (atttypid::regtype::text = any ('{pg_node_tree,pg_ndistinct,pg_dependencies,pg_mcv_list,'
                                            'pg_brin_bloom_summary,pg_brin_minmax_multi_summary,pg_ddl_command}'::text[])
             or attgenerated = 'v');
    if not (has_table_privilege(rel, 'select') and has_table_privilege(rel, 'insert')
            and has_table_privilege(rel, 'update') and has_table_privilege(rel, 'delete')) then
        return next format('%I may not read and change all its rows', current_user);
    end if;
end $$
--//
-- The columns of the key's index in their order, INCLUDE columns too; `side` is put before each: 'old.', 't.'.
create or replace function assent_at.key_columns(rel regclass, side text) returns text language sql stable as $$
    select string_agg(side || quote_ident(a.attname), ', ' order by k.n)
    from pg_catalog.pg_index i cross join unnest(i.indkey::int2[]) with ordinality k (attnum, n)
    join pg_catalog.pg_attribute a on a.attrelid = rel and a.attnum = k.attnum
    where i.indrelid = rel and i.indisprimary $$
--//
-- The columns that the primary key compares.  type: the one below all domains.  equals: the operator of the index.
-- exact: equal values have equal texts.
create or replace function assent_at.key_parts(rel regclass)
returns table (n bigint, name name, type regtype, equals text, exact boolean) language sql stable as $$
    with recursive part as (
        select k.n, a.attname, a.atttypid as type, a.atttypmod as typmod, a.attcollation, k.class
        from pg_catalog.pg_index i cross join unnest(i.indkey::int2[], i.indclass::oid[]) with ordinality k (attnum, class, n)
        join pg_catalog.pg_attribute a on a.attrelid = rel and a.attnum = k.attnum
        where i.indrelid = rel and i.indisprimary and k.n <= i.indnkeyatts
        union all select p.n, p.attname, t.typbasetype, t.typtypmod, p.attcollation, p.class
        from part p join pg_catalog.pg_type t on t.oid = p.type and t.typtype = 'd')
    select p.n, p.attname, p.type::regtype,
           coalesce((select format('operator(%s.%s)', o.oprnamespace::regnamespace, o.oprname) from pg_catalog.pg_opclass c
                     join pg_catalog.pg_am m on m.oid = c.opcmethod and m.amname = 'btree'
                     join pg_catalog.pg_amop s on s.amopfamily = c.opcfamily and s.amopstrategy = 3
                         and s.amoplefttype = c.opcintype and s.amoprighttype = c.opcintype
                     join pg_catalog.pg_operator o on o.oid = s.amopopr where c.oid = p.class), '='),
           (t.typtype = 'e' or p.type = any ('{numeric,bpchar}'::regtype[]) and p.typmod >= 0 or p.type = any (
               '{int2,int4,int8,oid,bool,uuid,date,time,timestamp,timestamptz,text,varchar,name,bytea,inet,cidr,macaddr}'::regtype[]))
           and not exists (select from pg_catalog.pg_collation l where l.oid = p.attcollation and not l.collisdeterministic)
    from part p join pg_catalog.pg_type t on t.oid = p.type and t.typtype <> 'd' $$
--//
-- Locks go by the text of a key, but 1.0 and 1.00 are one key, and so are 'a' and 'A' in citext.  Such a key has a
-- second lock while its row is inserted, deleted or moved.  This is the expression for the name of that lock, which is
-- the same for all equal keys; NULL: the table needs none.
create or replace function assent_at.key_class(rel regclass, side text) returns text language plpgsql as $$
declare
    p record;
    cell text;
    cells text;
begin
    for p in select * from assent_at.key_parts(rel) order by n loop
        cell := side || quote_ident(p.name);
        if not p.exact then
            begin
                execute format('select pg_catalog.hash_array_extended(array[(null::%s).%I], 0)', assent_at.row_type(rel), p.name);
                cell := format('pg_catalog.hash_array_extended(array[%s], 0)', cell);
            exception when undefined_function or undefined_object then
                null; -- the type has no hash function, so its text has to do
            end;
        end if;
        cells := concat_ws(', ', cells, cell);
    end loop;
    return case when cells <> assent_at.key_columns(rel, side) then
        format('assent_at.key(''~'' operator(pg_catalog.||) row(%s)::pg_catalog.text)', cells) end;
end $$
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
    t record;
begin
    for t in select tgname, tgrelid from pg_catalog.pg_trigger
             where tgrelid = rel and (tgname like 'RI\_assent\_at\_%' or tgname = 'RI_Assent_at_cascade')
             or tgrelid in (select assent_at.leaves(rel))
             and (tgname = 'RI_assent_at_truncate' or tgname like '%~assent\_at\_pin') loop
        execute format('drop trigger %I on %s', t.tgname, t.tgrelid::regclass);
    end loop;
end $$
--//
-- Write the two trigger functions of the enrolled table `n`.
create or replace function assent_at.write_functions(rel regclass, n integer) returns void language plpgsql as $$
declare
    settings text := assent_at.settings(rel);
    old_key text := assent_at.key_columns(rel, 'old.');
    new_key text := assent_at.key_columns(rel, 'new.');
    old_class text := assent_at.key_class(rel, 'old.');
    new_class text := assent_at.key_class(rel, 'new.');
begin
    execute format($f$
create or replace function assent_at.capture_%1$s() returns trigger language plpgsql security definer %4$s as $body$
declare
    shape pg_catalog.int8;
begin%8$s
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
               '::pg_catalog.text) operator(pg_catalog.<=) 1000', new_key, old_key) end,
        case when old_class is not null then format($f$
    if tg_op operator(pg_catalog.<>) 'UPDATE' or row(%s)::pg_catalog.text operator(pg_catalog.<>) row(%s)::pg_catalog.text then
        perform assent_at.hold(%s, case when tg_op operator(pg_catalog.<>) 'INSERT' then %s end,
                               case when tg_op operator(pg_catalog.<>) 'DELETE' then %s end);
    end if;$f$, old_key, new_key, n, old_class, new_class) end);

    -- Once a statement, over all its rows at a time; tables of partitions allow it only row by row.
    execute format($f$
create or replace function assent_at.check_%1$s() returns trigger language plpgsql security definer %4$s
set enable_seqscan = off as $body$
#variable_conflict use_column
declare
    gone pg_catalog.text[];
    come pg_catalog.text[];
    classes pg_catalog.text[];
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
            gone := array[assent_at.key(row(%2$s)::pg_catalog.text)];%5$s
        end if;
        if tg_op operator(pg_catalog.<>) 'DELETE' then
            come := array[assent_at.key(row(%3$s)::pg_catalog.text)];%6$s
        end if;
    else
        if tg_op operator(pg_catalog.<>) 'INSERT' then
            gone := array(select assent_at.key(row(%2$s)::pg_catalog.text) from old_rows old);%7$s
        end if;
        if tg_op operator(pg_catalog.<>) 'DELETE' then
            come := array(select assent_at.key(row(%3$s)::pg_catalog.text) from new_rows new);%8$s
        end if;
    end if;
    perform assent_at.check_keys(%1$s, gone, pg_catalog.array_cat(come, classes));
    return null;
end $body$ $f$, n, old_key, new_key, settings,
        ' classes := array[' || old_class || '];', ' classes := pg_catalog.array_append(classes, ' || new_class || ');',
        ' classes := array(select ' || old_class || ' from old_rows old);',
        ' classes := pg_catalog.array_cat(classes, array(select ' || new_class || ' from new_rows new));');
end $$
--//
-- A statement fires the statement triggers only of the table that it names.  So the rows of a partitioned table, and of
-- a table that inherits from another, have to be checked one by one.
create or replace function assent_at.needs_row_checks(rel regclass) returns boolean language sql stable as $$
    select relkind = 'p' or exists (select from pg_catalog.pg_inherits where inhrelid = rel)
    from pg_catalog.pg_class where oid = rel $$
--//
create or replace function assent_at.lacks_row_checks(rel regclass) returns boolean language sql stable as $$
    select assent_at.needs_row_checks(rel) and exists (select from pg_catalog.pg_trigger where tgrelid = rel
                                                       and tgname = 'RI_assent_at_check_update' and tgtype & 1 = 0) $$
--//
-- Triggers fire in the order of their names.  These come after those of foreign keys, so that
-- the rows of a cascade are taken back after the row that caused it, and before the user's own.
create or replace function assent_at.create_triggers(rel regclass, n integer) returns void language plpgsql as $$
declare
    event text;
    rows text;
begin
    perform assent_at.drop_triggers(rel);
    execute format('create trigger "RI_assent_at_capture" after insert or update or delete on %s for each row '
                   'when (assent_at.inside()) execute function assent_at.capture_%s()', rel, n);
    for event, rows in select * from (values ('insert', 'new table as new_rows'), ('delete', 'old table as old_rows'),
                       ('update', 'old table as old_rows new table as new_rows')) v loop
        execute format('create trigger "RI_assent_at_check_%s" after %1$s on %s %s '
                       'execute function assent_at.check_%s()', event, rel, case
                       when assent_at.needs_row_checks(rel) then 'for each row'
                       else 'referencing ' || rows || ' for each statement' end, n);
    end loop;
    perform assent_at.add_truncate_check(rel);
    -- A session that plays a replica skips ordinary triggers.  A branch must not; replication has
    -- no xid.
    execute format('alter table %s enable always trigger "RI_assent_at_capture"', rel);
end $$
--//
-- The user's BEFORE triggers may change a row while it is restored: they set the time of the last change, or count
-- versions.  This trigger fires after them and puts back the image that write_image() is writing.  Only a session
-- that could disable those triggers anyway may use it.
create or replace function assent_at.pin_image() returns trigger language plpgsql as $$
declare
    c record;
begin
    select relowner, reltype into c from pg_catalog.pg_class where oid = tg_relid;
    if pg_catalog.pg_trigger_depth() = 1 and pg_catalog.pg_has_role(session_user, c.relowner, 'member') then
        execute format('select (v.r).* from (select $1::%s as r offset 0) v', c.reltype::regtype) into new
            using pg_catalog.current_setting('assent_at.image');
    end if;
    return new;
end $$
--//
-- The name that pin_image() needs to fire last in a table that holds rows; NULL: it does, or is not needed.
create or replace function assent_at.missing_pin(rel regclass) returns text language sql stable as $$
    select case when t.tgname < '~' then '' else left(t.tgname, 15) end || '~assent_at_pin'
    from (select tgname, tgfoid from pg_catalog.pg_trigger where tgrelid = rel and tgtype & 3 = 3 and tgtype & 20 <> 0
          order by tgname desc limit 1) t
    where t.tgfoid <> 'assent_at.pin_image'::regproc $$
--//
create or replace function assent_at.add_pin(rel regclass) returns void language plpgsql as $$
declare
    name text := assent_at.missing_pin(rel);
begin
    if name is not null and not exists (select from pg_catalog.pg_trigger where tgrelid = rel and tgname = name) then
        execute format('create trigger %I before insert or update on %s for each row when (pg_catalog.current_setting('
                       '''assent_at.image'', true) operator(pg_catalog.<>) '''') execute function assent_at.pin_image()', name, rel);
    end if;
end $$
--//
-- The foreign keys whose cascades go from a table to one that is not enrolled, where no trigger would record them.
create or replace function assent_at.unrecorded_cascades(rel regclass) returns setof pg_catalog.pg_constraint
language sql stable as $$
    select * from pg_catalog.pg_constraint where confrelid = rel and contype = 'f' and conparentid = 0
    and (confdeltype in ('c', 'n', 'd') or confupdtype in ('c', 'n', 'd'))
    and not exists (select from assent_at.enrolled e where e.tbl in (conrelid, pg_catalog.pg_partition_root(conrelid))) $$
--//
-- Refuse a change of a branch if one of those would change rows.  A rollback fails as it does for any other foreign key.
create or replace function assent_at.check_cascades() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp set row_security = off as $$
declare
    root regclass := coalesce(pg_partition_root(tg_relid), tg_relid::regclass);
    f record;
    cascades boolean;
begin
    -- A row that moves to another partition is deleted from this one.
    for f in select c.conname, c.conrelid::regclass as child,
                    string_agg(format('($1).%I operator(%s.%s) c.%I', p.attname, o.oprnamespace::regnamespace, o.oprname, a.attname),
                               ' and ') as refers,
                    string_agg(format('($1).%I', p.attname), ', ') as key, string_agg(format('($2).%I', p.attname), ', ') as new_key
             from assent_at.unrecorded_cascades(root) c cross join unnest(c.conkey, c.confkey, c.conpfeqop) k (child, parent, equals)
             join pg_attribute a on a.attrelid = c.conrelid and a.attnum = k.child
             join pg_attribute p on p.attrelid = c.confrelid and p.attnum = k.parent join pg_operator o on o.oid = k.equals
             where tg_op = 'DELETE' and c.confdeltype in ('c', 'n', 'd')
                or (tg_op = 'UPDATE' or root <> tg_relid) and c.confupdtype in ('c', 'n', 'd')
             group by c.conname, c.conrelid loop
        execute format('select %s and exists (select from %s %s c where %s)',
                       case when tg_op = 'UPDATE' then format('record_image_ne(row(%s), row(%s))', f.key, f.new_key) else 'true' end,
                       (select case when relkind = 'r' then 'only' end from pg_class where oid = f.child), f.child, f.refers)
            into cascades using old, case when tg_op = 'UPDATE' then new else old end;
        if cascades then
            raise exception 'the foreign key % would cascade to %, which is not enrolled: enrol it, or change its rows first',
                f.conname, f.child using errcode = case when current_setting('assent_at.restoring', true) <> ''
                                                        then 'foreign_key_violation' else 'ZA004' end;
        end if;
    end loop;
    return null;
end $$
--//
-- Does an enrolled table lack the trigger for that, or have it without need?
create or replace function assent_at.has_wrong_cascade_check(rel regclass) returns boolean language sql stable as $$
    select exists (select from assent_at.unrecorded_cascades(rel))
           <> exists (select from pg_catalog.pg_trigger where tgrelid = rel and tgname = 'RI_Assent_at_cascade') $$
--//
-- By its name the trigger fires before those of foreign keys, while the rows that refer to the old key are still there.
create or replace function assent_at.correct_cascade_check(rel regclass) returns void language plpgsql as $$
begin
    if not assent_at.has_wrong_cascade_check(rel) then
        return;
    elsif exists (select from assent_at.unrecorded_cascades(rel)) then
        execute format('create trigger "RI_Assent_at_cascade" after update or delete on %s for each row '
                       'when (assent_at.inside()) execute function assent_at.check_cascades()', rel);
    else
        execute format('drop trigger "RI_Assent_at_cascade" on %s', rel);
    end if;
end $$
--//
-- After a table was enrolled or taken out: the same for it and for the enrolled tables that it refers to.
create or replace function assent_at.correct_cascade_checks(rel regclass) returns void language plpgsql as $$
begin
    perform assent_at.correct_cascade_check(e.tbl) from assent_at.enrolled e
        where e.tbl = rel or e.tbl in (select confrelid from pg_catalog.pg_constraint
                                       where conrelid = rel or conrelid in (select assent_at.leaves(rel)));
end $$
--//
-- ENABLE TRIGGER ALL, as loaders of fixtures run it, makes an ordinary trigger of the one that records.
create or replace function assent_at.skips_replicas(rel regclass) returns boolean language sql stable as $$
    select exists (select from pg_catalog.pg_trigger where tgrelid = rel and tgname = 'RI_assent_at_capture' and tgenabled = 'O') $$
--//
-- Give an enrolled table what this release has for it.  Unlike create_triggers() it does not keep readers out.
create or replace function assent_at.renew_table(id integer) returns void language plpgsql set lock_timeout = '1s' as $$
declare
    e assent_at.enrolled;
begin
    select * into strict e from assent_at.enrolled r where r.id = renew_table.id for update;
    perform assent_at.write_functions(e.tbl, e.id);
    if e.number < 2 or assent_at.lacks_row_checks(e.tbl) then
        perform assent_at.create_triggers(e.tbl, e.id);
    end if;
    perform assent_at.add_truncate_check(p) from assent_at.leaves(e.tbl) p where assent_at.lacks_truncate_check(p);
    if assent_at.skips_replicas(e.tbl) then
        execute format('alter table %s enable always trigger "RI_assent_at_capture"', e.tbl);
    end if;
    perform assent_at.correct_cascade_check(e.tbl);
    update assent_at.enrolled r set number = 3 where r.id = e.id;
end $$
--//
-- The statement that renews one table that needs it; no row: none does.  Such a table was enrolled by an earlier
-- release, has a new partition, parent or foreign key, or has another OID than its functions know, as after the restore of a dump.
create or replace function assent_at.renew() returns setof text language sql as $$
    select format('select assent_at.renew_table(%s)', e.id) from assent_at.enrolled e
    where e.pk = assent_at.key_columns(e.tbl, '') and (e.number < 3 or assent_at.has_wrong_cascade_check(e.tbl)
        or assent_at.lacks_row_checks(e.tbl) or assent_at.skips_replicas(e.tbl)
        or exists (select from assent_at.leaves(e.tbl) p where assent_at.lacks_truncate_check(p))
        or not exists (select from pg_catalog.pg_proc f where f.oid = to_regproc('assent_at.capture_' || e.id)
                       and strpos(f.prosrc, 'shape_known(' || e.tbl::oid || '::') > 0))
    order by random() limit 1 $$
--//
-- Enrol a table, or bring an enrolled one up to date.  All is done when it returns; it has no plan
-- to run.
create or replace function assent_at.enrol(tbl text) returns setof text language plpgsql
set lock_timeout = '5s' as $$
declare
    rel regclass := to_regclass(tbl);
    n integer;
    reasons text;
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
    insert into assent_at.enrolled as e (tbl, pk, number) values (rel, assent_at.key_columns(rel, ''), 3)
        on conflict on constraint enrolled_tbl_key do update set pk = excluded.pk, number = excluded.number
        returning e.id into n;
    insert into assent_at.enrolled_name select n, format('%s.%I', relnamespace::regnamespace, relname)
        from pg_catalog.pg_class where oid = rel on conflict (id) do update set name = excluded.name;
    perform assent_at.write_functions(rel, n);
    perform assent_at.create_triggers(rel, n);
    perform assent_at.add_truncate_check(p) from assent_at.leaves(rel) p where assent_at.lacks_truncate_check(p);
    perform assent_at.add_pin(p) from assent_at.leaves(rel) p;
    perform assent_at.correct_cascade_checks(rel);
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
    delete from assent_at.enrolled_name r where r.id = e.id;
    perform assent_at.correct_cascade_checks(e.tbl);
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
        if e.pk <> '' and assent_at.has_wrong_cascade_check(e.tbl) then
            problem := 'its cascading foreign keys have changed: enrol it again';
            return next;
        end if;
        if assent_at.lacks_row_checks(e.tbl) then
            problem := 'a write through the table that it inherits from can change held rows: enrol it again';
            return next;
        end if;
        if e.number not in (1, 2, 3) then
            problem := 'its triggers are of another version: enrol it again';
            return next;
        end if;
    end loop;
    return query
        select r.successor::text, case when r.successor in (select s.tbl from assent_at.enrolled s)
            then format('it has replaced %s, whose changes can no longer be rolled back: take that out of AT mode, or enrol it again', r.tbl)
            else format('it has replaced the enrolled table %s and has no triggers: enrol it', r.tbl) end
        from assent_at.replaced_tables() r;
    return query
        select u.rel::text, format('it was altered while %s could still be rolled back: only by hand now', u.xid)
        from (select xid, rel, shape from assent_at.undo union select xid, rel, shape from assent_at.lock where seq is not null) u
        where not assent_at.has_shape(u.rel, u.shape) and assent_at.added_columns(u.rel, u.shape) is null group by u.rel, u.xid;
end $$
