-- The tables of the archive (docs/operate/archive.md#archive-tables), version 1.
--
-- The leader runs this file and functions.sql in one transaction whenever it starts to write.  The settings
-- assent.schema, assent.owner and assent.written and the search path are set before.
do $$
declare
    known record;
    name text;
begin
    if current_setting('server_version_num')::integer < 130000 then
        raise 'the archive needs PostgreSQL 13 or later';
    end if;
    if current_setting('server_encoding') <> 'UTF8' then
        raise 'the archive needs a database with the encoding UTF8, not %', current_setting('server_encoding');
    end if;
    perform set_config('lock_timeout', '5s', true);
    -- A former leader may be running the same.
    perform pg_advisory_xact_lock(hashtextextended('assent archive ' || current_setting('assent.schema'), 0));
    -- pg_restore adds foreign keys last.  Creating or writing anything before that would make it fail.
    if current_setting('assent.written')::boolean
       and not exists (select from pg_constraint where conrelid = to_regclass('keys') and contype = 'f') then
        raise 'the schema % is missing or incomplete: load its dump, or disable the archive and enable it anew',
            current_setting('assent.schema');
    end if;
    -- CREATE SCHEMA IF NOT EXISTS needs the privilege even if the schema exists.
    if to_regnamespace(quote_ident(current_setting('assent.schema'))) is null then
        execute format('create schema %I', current_setting('assent.schema'));
    end if;

    if to_regclass('meta') is not null then
        select version, owner into strict known from meta;
        if known.owner <> current_setting('assent.owner')::bigint then
            raise 'the schema % holds the archive of another cluster; choose another schema', current_schema;
        end if;
        if known.version > 1 then
            raise 'the schema % has version %, which needs a newer assent', current_schema, known.version;
        end if;
        -- Release 0.2 gave these two no key, without which a published table refuses updates and deletes.
        if not exists (select from pg_index where indrelid = 'meta'::regclass and indisprimary) then
            alter table meta add primary key (owner);
        end if;
        if not exists (select from pg_index where indrelid = 'gaps'::regclass and indisprimary) then
            alter table gaps add primary key (stream, first_record, detected_at);
        end if;
        return;
    end if;

    create table meta (
        version integer not null,
        owner bigint primary key
    );
    insert into meta values (1, current_setting('assent.owner')::bigint);

    -- Record numbers count within a stream.  A restored cluster starts a new one.
    create table streams (
        stream bigint primary key,
        -- The first record that the archive lacks.
        position bigint not null,
        -- The records from this one on are not part of the cluster's present history.
        forked_at bigint,
        started_at timestamptz not null default clock_timestamp(),
        written_at timestamptz
    );

    create table gaps (
        stream bigint not null,
        first_record bigint not null,
        end_record bigint not null,
        detected_at timestamptz not null default now(),
        last_written_at timestamptz,
        primary key (stream, first_record, detected_at)
    );

    create table partitions (
        week date primary key,
        newest_at timestamptz not null
    );

    create table keys (
        week date references partitions on delete cascade,
        key bigint,
        count bigint not null,
        primary key (week, key)
    );

    create table transactions (
        namespace text collate "C" not null,
        xid text collate "C" not null,
        created_at timestamptz not null,
        place bigint not null,
        finished_at timestamptz not null,
        status text collate "C" not null,
        previous_status text collate "C",
        mode text collate "C" not null,
        outcome text collate "C",
        business_type text collate "C",
        business_key text collate "C",
        parent text collate "C",
        stream bigint not null,
        record bigint not null,
        sealed_keys bigint[],
        details jsonb not null,
        constraint transactions_key primary key (namespace, xid, created_at)
    ) partition by range (created_at);
    create index transactions_place on transactions (namespace, place, xid);
    create index transactions_business_key on transactions (namespace, business_key, place, xid)
        where business_key is not null;
    create index transactions_status on transactions (namespace, status, place, xid)
        where status <> 'COMMITTED';
    create index transactions_outcome on transactions (namespace, place, xid) where outcome is not null;
    create index transactions_parent on transactions (namespace, parent) where parent is not null;

    create table branches (
        namespace text collate "C" not null,
        xid text collate "C" not null,
        created_at timestamptz not null,
        ordinal integer not null,
        finished_at timestamptz not null,
        branch text collate "C" not null,
        status text collate "C" not null,
        outcome text collate "C",
        stream bigint not null,
        record bigint not null,
        sealed_keys bigint[],
        details jsonb not null,
        constraint branches_key primary key (namespace, xid, created_at, ordinal)
    ) partition by range (created_at);

    create table events (
        id text collate "C" not null,
        created_at timestamptz not null,
        time_us bigint not null,
        node text collate "C" not null,
        type text collate "C",
        business text collate "C",
        stream bigint not null,
        record bigint not null,
        sealed_keys bigint[],
        details jsonb not null,
        constraint events_key primary key (id, created_at)
    ) partition by range (created_at);
    create index events_time on events (time_us);
    create index events_node on events (node, time_us);
    create index events_type on events (type, time_us) where type is not null;
    create index events_business on events (business, time_us) where business is not null;

    -- The hash chain covers `details`, so the columns must not be able to differ from it.
    create table audit (
        namespace text collate "C" not null,
        created_at timestamptz not null,
        position bigint not null,
        number bigint not null,
        link bigint generated always as ((details->>'link')::bigint) stored,
        act text collate "C" generated always as (details->>'act') stored,
        actor text collate "C" generated always as (nullif(details->>'by', '')) stored,
        xid text collate "C" generated always as (nullif(details->>'xid', '')) stored,
        stream bigint not null,
        record bigint not null,
        sealed_keys bigint[],
        details jsonb not null,
        constraint audit_key primary key (namespace, position, number, created_at),
        check (position = (details->>'position')::bigint),
        check (created_at = timestamptz 'epoch' + (details->>'timeUs')::bigint * interval '1 microsecond')
    ) partition by range (created_at);
    create index audit_xid on audit (namespace, xid, position, number) where xid is not null;

    create function count_keys() returns trigger language plpgsql set search_path from current as $count$
    begin
        if tg_op <> 'DELETE' then
            insert into keys as k
            select date_trunc('week', n.created_at at time zone 'UTC'), u.key, count(*)
            from new_rows n, unnest(n.sealed_keys) u (key)
            group by 1, 2
            on conflict (week, key) do update set count = k.count + excluded.count;
        end if;
        if tg_op <> 'INSERT' then
            update keys k set count = k.count - gone.count
            from (select date_trunc('week', o.created_at at time zone 'UTC') as week, u.key, count(*)
                  from old_rows o, unnest(o.sealed_keys) u (key)
                  group by 1, 2) gone
            where (k.week, k.key) = (gone.week, gone.key);
            if found then
                delete from keys where count <= 0;
            end if;
        end if;
        return null;
    end
    $count$;

    foreach name in array array['transactions', 'branches', 'events', 'audit'] loop
        execute format('create trigger count_inserted after insert on %1$I referencing new table new_rows
                            execute function count_keys();
                        create trigger count_updated after update on %1$I
                            referencing old table old_rows new table new_rows execute function count_keys();
                        create trigger count_deleted after delete on %1$I referencing old table old_rows
                            execute function count_keys()', name);
        -- lz4 takes less CPU than the default, but needs version 14 and a server that was built with it.
        if exists (select from pg_settings s
                   where s.name = 'default_toast_compression' and 'lz4' = any (s.enumvals)) then
            execute format('alter table %I alter details set compression lz4', name);
        end if;
    end loop;
end
$$;

-- Recovery looks up prepared ids that omit the xid.  Writes wait for this statement, so in a large archive of an
-- earlier release only the weeks to come get the index.
do $$
begin
    if to_regclass('transactions_incarnation') is null then
        execute format($i$create index transactions_incarnation on %s transactions ((details->>'incarnation'))
                          where mode in ('TCC', 'XA', 'AT')$i$,
                       (select case when sum(pg_total_relation_size(inhrelid)) > 64e6 then 'only' end
                        from pg_inherits where inhparent = 'transactions'::regclass));
    end if;
end
$$;
