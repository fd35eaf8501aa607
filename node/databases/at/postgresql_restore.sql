-- Rollback on PostgreSQL: restores the rows that the triggers of postgresql.sql have recorded.
-- One row for each key that `xid` changed in `rel`: what the row has to be, as a text of `rel`, or
-- NULL if it has to be absent; `image` is any text of `rel` that has this key.  newest: as the
-- transaction left the row; otherwise: as it found it.
create or replace function assent_at.images(xid text, rel regclass, newest boolean)
returns table (key text, want text, image text) language sql stable as $$
    select distinct on (k.key) k.key,
           case when newest and u.new_key = k.key then u.new when not newest and u.old_key = k.key then u.old end,
           case when u.new_key = k.key then u.new else u.old end
    from assent_at.undo u cross join lateral (select u.old_key union select u.new_key) k (key)
    where u.xid = images.xid and u.rel = images.rel and k.key is not null
    order by k.key, case when newest then -u.seq else u.seq end $$
--//
create or replace function assent_at.same_key(rel regclass) returns text language sql stable as $$
    select string_agg(format('t.%1$I = (v.w).%1$I', a.attname), ' and ')
    from pg_catalog.pg_index i join pg_catalog.pg_attribute a on a.attrelid = rel and a.attnum = any (i.indkey)
    where i.indrelid = rel and i.indisprimary $$
--//
-- Statements that write rows of a table: `source` gives rows v (r, w), where r is the row to write,
-- and w is any row that has the key of the one to change or remove.
create or replace function assent_at.statements(rel regclass, source text, out put text, out change text, out remove text)
language sql stable as $$
    with c as (
        select string_agg(quote_ident(attname), ', ' order by attnum) names,
               string_agg('(v.r).' || quote_ident(attname), ', ' order by attnum) cells,
               string_agg(quote_ident(attname) || ' = (v.r).' || quote_ident(attname), ', ' order by attnum)
                   filter (where attidentity <> 'a') sets
        from pg_catalog.pg_attribute where attrelid = rel and attnum > 0 and not attisdropped and attgenerated = '')
    select format('insert into %s (%s) overriding system value select %s from %s', rel, names, cells, source),
           format('update %s t set %s from %s where %s', rel, sets, source, assent_at.same_key(rel)),
           format('delete from %s t using %s where %s', rel, source, assent_at.same_key(rel))
    from c $$
--//
-- Do the rows that `xid` changed in `rel` look as it left them (newest), or as it found them?
-- Gives the keys of those that do not.  Locks the rows.
create or replace function assent_at.differing(xid text, rel regclass, newest boolean)
returns table (key text, want text, image text, present boolean) language plpgsql
set search_path = pg_catalog, pg_temp set datestyle = 'ISO, YMD' set intervalstyle = postgres
set extra_float_digits = 3 set bytea_output = hex set lc_monetary = 'C' set xmloption = content set timezone = 'UTC' as $$
declare
    same text := assent_at.same_key(rel);
    found text := format('(select i.*, i.image::%s as w from assent_at.images($1, $2, $3) i offset 0) v', rel);
begin
    execute format('select from %s join %s t on %s for update of t', found, rel, same) using xid, rel, newest;
    return query execute format('select v.key, v.want, v.image, (t.*)::text is not null from %s '
        'left join %s t on %s where (t.*)::text is distinct from v.want', found, rel, same) using xid, rel, newest;
end $$
--//
-- Undo step by step, the last change first: every state on the way has existed, so constraints
-- hold.  Changes of the same kind that follow each other in one table are one step.  Where a unique
-- index refuses such a step, since values went from row to row, it is taken row by row.
create or replace function assent_at.replay(xid text) returns void language plpgsql
set datestyle = 'ISO, YMD' set intervalstyle = postgres
set extra_float_digits = 3 set bytea_output = hex set lc_monetary = 'C' set xmloption = content set timezone = 'UTC' as $$
declare
    run record;
    step bigint;
    command text;
begin
    for run in
        with u as (
            select seq, rel, case when op = 'U' and old_key <> new_key then 'K' || seq else op::text end as kind
            from assent_at.undo u where u.xid = replay.xid),
        r as (select *, row_number() over (order by seq) - row_number() over (partition by rel, kind order by seq) part from u)
        select rel, left(kind, 1) kind, min(seq) low, max(seq) high from r group by rel, r.kind, part order by low desc loop
        select case run.kind when 'I' then s.remove when 'D' then s.put else s.change end into command
            from assent_at.statements(run.rel, format('(select distinct on (coalesce(u.old_key, u.new_key)) u.old::%1$s as r, '
                'u.new::%1$s as w from assent_at.undo u where u.xid = $1 and u.seq between $2 and $3 '
                'order by coalesce(u.old_key, u.new_key), u.seq offset 0) v', run.rel)) s;
        if run.low = run.high then
            execute command using xid, run.low, run.high;
            continue;
        end if;
        begin
            execute command using xid, run.low, run.high;
        exception when unique_violation then
            for step in select u.seq from assent_at.undo u where u.xid = replay.xid and u.seq between run.low and run.high
                        order by u.seq desc loop
                execute command using xid, step, step;
            end loop;
        end;
    end loop;
end $$
--//
-- Write the rows that are not yet as the transaction found them, until all are.  There are some when
--   triggers of the user's own ran while rows came back, and changed others that were back already;
--   a foreign key has refused the steps: rows that a cascade changed are written down after its cause.
-- A row that cannot be written yet waits for the next round.
create or replace function assent_at.settle(xid text) returns void language plpgsql
set datestyle = 'ISO, YMD' set intervalstyle = postgres
set extra_float_digits = 3 set bytea_output = hex set lc_monetary = 'C' set xmloption = content set timezone = 'UTC' as $$
declare
    d record;
    rel regclass;
    s record;
    open_before bigint;
    open_now bigint;
    refusal text;
begin
    for round in 1..1000 loop
        open_now := 0;
        refusal := null;
        for rel in select distinct u.rel from assent_at.undo u where u.xid = settle.xid loop
            select * into s from assent_at.statements(rel, format('(select $1::%1$s as r, $2::%1$s as w offset 0) v', rel));
            for d in select * from assent_at.differing(xid, rel, false) loop
                open_now := open_now + 1;
                begin
                    if d.want is null then
                        execute s.remove using d.want, d.image;
                    elsif d.present then
                        execute s.change using d.want, d.image;
                    else
                        execute s.put using d.want, d.image;
                    end if;
                exception when integrity_constraint_violation then
                    refusal := sqlerrm;
                end;
            end loop;
        end loop;
        exit when open_now = 0 or (round > 3 and open_now >= open_before);
        open_before := open_now;
    end loop;
    if refusal is not null then
        raise integrity_constraint_violation using message = refusal;
    end if; -- otherwise a trigger changes each row that is written, such as the time of its last change
end $$
--//
-- A branch of the same transaction may commit while others are taken back: then all begins again.
create or replace function assent_at.no_newcomer(xid text) returns void language plpgsql as $$
begin
    if exists (select from assent_at.branch g where g.xid = no_newcomer.xid and g.state = 1) then
        raise exception 'another branch of % has just committed', xid using errcode = 'lock_not_available';
    end if;
end $$
--//
create or replace function assent_at.take_back(xid text) returns void language plpgsql as $$
declare
    r record;
    d record;
begin
    for r in select u.rel, min(u.shape) low, max(u.shape) high from assent_at.undo u
             where u.xid = take_back.xid group by u.rel order by u.rel loop
        if r.low <> r.high or r.low is distinct from assent_at.shape(r.rel) then
            raise exception 'table % was altered after % had changed it: take its rows back by hand', r.rel, xid
                using errcode = 'ZA004';
        end if;
        select * into d from assent_at.differing(xid, r.rel, true) limit 1;
        if found then
            perform assent_at.no_newcomer(xid);
            raise exception 'row % of % was changed after % had committed it; nothing was taken back', d.key, r.rel, xid
                using errcode = 'ZA003';
        end if;
    end loop;
    perform set_config('assent_at.restoring', xid, true);
    set constraints all deferred;
    begin
        perform assent_at.replay(xid);
    exception when foreign_key_violation then
        null; -- settle() finds another order
    end;
    perform assent_at.settle(xid);
    set constraints all immediate;
    perform set_config('assent_at.restoring', '', true);
exception when integrity_constraint_violation then
    raise exception 'the rows of % cannot be taken back: %', xid, sqlerrm using errcode = 'ZA003';
end $$
--//
-- The decision is rollback: give the rows of the transaction back as it found them, all or none.
-- It takes back all its branches in this database at once, because one may have changed what
-- another one left.
create or replace function assent_at.restore(x text, b text) returns table (xid text, branch text, result text)
language plpgsql set lock_timeout = '2s' set enable_seqscan = off as $$
#variable_conflict use_column
declare
    s smallint;
begin
    insert into assent_at.branch (xid, branch, state, token) values (x, b, 4, 0) on conflict do nothing;
    select g.state into s from assent_at.branch g where g.xid = x and g.branch = b for update;
    if s = 1 then
        perform from assent_at.branch g where g.xid = x order by g.branch for update;
        update assent_at.branch g set state = 3, update_time = now() where g.xid = x and g.state = 1;
        insert into assent_at.undo (xid, seq, branch, tbl, rel, shape, op, old_key, new_key, old, new)
            overriding system value
            select l.xid, l.seq, l.branch, l.tbl, l.rel, l.shape,
                   case when l.old is null then 'I' when l.new is null then 'D' else 'U' end::"char",
                   case when l.old is not null then l.key end, case when l.new is not null then l.key end, l.old, l.new
            from assent_at.lock l where l.xid = x and l.seq is not null;
        perform assent_at.take_back(x);
        delete from assent_at.lock l where l.xid = x;
        delete from assent_at.undo u where u.xid = x;
        perform assent_at.no_newcomer(x);
    end if;
    return query select x, b, case s when 2 then 'COMMITTED' else 'DONE' end;
end $$
--//
-- What only the coordinator's user may do.
do $$ declare f regprocedure; begin
    for f in select oid from pg_catalog.pg_proc where pronamespace = 'assent_at'::regnamespace
             and proname not in ('begin', 'end', 'inside') loop
        execute format('revoke all on function %s from public', f);
    end loop;
end $$
--//
insert into assent_at.release (number) values (2) on conflict do nothing
