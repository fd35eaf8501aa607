-- The functions through which the leader writes.  They are no interface: each leader installs its own.

-- The rows of one table in a batch (batch.h), without those that the archive has.
create or replace function unpack_rows(batch jsonb, first_record bigint)
returns table (record bigint, namespace text, xid text, created_at timestamptz, finished_at timestamptz,
               place bigint, ordinal bigint, sealed_keys bigint[], details jsonb)
language sql stable as $$
    select r, n collate "C", x collate "C", timestamptz 'epoch' + c * interval '1 microsecond',
           timestamptz 'epoch' + f * interval '1 microsecond', p, o, k, d
    from jsonb_to_recordset(batch)
        as (r bigint, n text, x text, c bigint, f bigint, p bigint, o bigint, k bigint[], d jsonb)
    where r >= first_record
$$;

-- Create the partitions that the rows need.  False: there are no rows.
create or replace function prepare_partitions(parent text, batch jsonb, first_record bigint) returns boolean
language plpgsql as $$
declare
    needed record;
    name text;
    reader regrole;
begin
    for needed in
        select date_trunc('week', timestamp 'epoch' + c * interval '1 microsecond') as week
        from jsonb_to_recordset(batch) as (r bigint, c bigint)
        where r >= first_record
        group by 1
    loop
        name := parent || to_char(needed.week, '_YYYYMMDD');
        if to_regclass(name) is null then
            -- Unlike CREATE TABLE PARTITION OF, this does not wait for running queries.
            execute format('create table %I (like %I including all excluding indexes)', name, parent);
            execute format('alter table %I attach partition %I for values from (%L) to (%L)', parent, name,
                           to_char(needed.week, 'YYYY-MM-DD "00:00+00"'),
                           to_char(needed.week + interval '7 days', 'YYYY-MM-DD "00:00+00"'));
            -- pg_dump reads each partition directly.
            for reader in
                select grantee from pg_class, aclexplode(relacl)
                where oid = parent::regclass and privilege_type = 'SELECT' and grantee <> 0
            loop
                execute format('grant select on %I to %s', name, reader);
            end loop;
        end if;
        insert into partitions as p values (needed.week, now())
        on conflict (week) do update set newest_at = excluded.newest_at where p.newest_at < excluded.newest_at;
    end loop;
    return found;
end
$$;

-- A row can come again: after a restore, when the archive is enabled anew, and when a transaction ends twice.
-- That of a transaction which has shrunk has no status: it brings only a change of the outcome.
create or replace function insert_rows(in_stream bigint, first_record bigint, new_transactions jsonb,
                                       new_branches jsonb, new_events jsonb, new_audit jsonb) returns void
language plpgsql as $$
declare
    changed record;
begin
    if prepare_partitions('transactions', new_transactions, first_record) then
        insert into transactions as t (namespace, xid, created_at, place, finished_at, status, mode, outcome,
                                       business_type, business_key, parent, stream, record, sealed_keys, details)
        select distinct on (namespace, xid, created_at)
            namespace, xid, created_at, place, finished_at, details->>'status', details->>'mode',
            nullif(details->>'outcome', ''), nullif(details->>'businessType', ''),
            nullif(details->>'businessKey', ''), nullif(details->>'parent', ''), in_stream, record, sealed_keys,
            details
        from unpack_rows(new_transactions, first_record)
        where details ? 'status'
        order by namespace, xid, created_at, record desc
        on conflict (namespace, xid, created_at) do update
        set (finished_at, status, outcome, stream, record, sealed_keys, details) =
                (excluded.finished_at, excluded.status, excluded.outcome, excluded.stream, excluded.record,
                 excluded.sealed_keys, excluded.details),
            previous_status = coalesce(nullif(t.status, excluded.status), t.previous_status)
        where t.finished_at <= excluded.finished_at;
        for changed in select * from unpack_rows(new_transactions, first_record) where not details ? 'status' loop
            update transactions t
            set (outcome, stream, record, details) =
                    (nullif(changed.details->>'outcome', ''), in_stream, changed.record, t.details || changed.details)
            where (t.namespace, t.xid, t.created_at) = (changed.namespace, changed.xid, changed.created_at);
        end loop;
    end if;
    if prepare_partitions('branches', new_branches, first_record) then
        insert into branches as b (namespace, xid, created_at, ordinal, finished_at, branch, status, outcome,
                                   stream, record, sealed_keys, details)
        select distinct on (namespace, xid, created_at, ordinal)
            namespace, xid, created_at, ordinal, finished_at, details->>'branch', details->>'status',
            nullif(details->>'outcome', ''), in_stream, record, sealed_keys, details
        from unpack_rows(new_branches, first_record)
        order by namespace, xid, created_at, ordinal, record desc
        on conflict (namespace, xid, created_at, ordinal) do update
        set (finished_at, branch, status, outcome, stream, record, sealed_keys, details) =
                (excluded.finished_at, excluded.branch, excluded.status, excluded.outcome, excluded.stream,
                 excluded.record, excluded.sealed_keys, excluded.details)
        where b.finished_at <= excluded.finished_at;
    end if;
    if prepare_partitions('events', new_events, first_record) then
        insert into events (id, created_at, time_us, node, type, business, stream, record, sealed_keys, details)
        select details->>'eventId', created_at, (details->>'timeUs')::bigint, details->>'node',
               details->>'type', details->>'business', in_stream, record, sealed_keys, details
        from unpack_rows(new_events, first_record)
        on conflict do nothing;
    end if;
    if prepare_partitions('audit', new_audit, first_record) then
        insert into audit (namespace, created_at, position, number, stream, record, sealed_keys, details)
        select distinct on (1, 2, 3, 4)
            namespace, created_at, (details->>'position')::bigint, ordinal, in_stream, record, sealed_keys, details
        from unpack_rows(new_audit, first_record)
        order by 1, 2, 3, 4, record desc
        on conflict (namespace, position, number, created_at) do update
        set (stream, record) = (excluded.stream, excluded.record);
    end if;
end
$$;

-- Exclude other writers until the commit.  It fails on a standby, whose position may be out of date.
create or replace function lock_archive(expected_owner bigint) returns void language plpgsql as $$
begin
    perform from meta where version = 1 and owner = expected_owner for update;
    if not found then
        raise 'the schema % belongs to another cluster or to a newer assent', current_schema;
    end if;
end
$$;

-- Record a stream that the archive does not know.  Returns its position.
create or replace function start_stream(in_stream bigint, previous_stream bigint, first_record bigint)
returns bigint language plpgsql as $$
declare
    previous streams;
    fork bigint;
begin
    -- A running cluster writes at least an empty batch every 10 seconds (writer.c).
    if previous_stream not in (0, in_stream)
       and exists (select from streams where written_at > now() - interval '30 seconds') then
        raise 'this cluster was restored, but the original wrote to the schema % in the last 30 seconds', current_schema;
    end if;
    select * into previous from streams where stream = previous_stream;
    fork := least(first_record, coalesce(previous.position, 0));
    -- The cluster was restored: what followed the backup is not its history, nor are earlier restores of it.
    update streams set forked_at = case when stream = previous.stream then fork else 0 end
    where started_at >= previous.started_at;
    insert into streams (stream, position, written_at) values (in_stream, fork, previous.written_at);
    return fork;
end
$$;

-- Write the records from first_record to before end_record.  `lacked` is the first record that the archive
-- lacked before.  If that is below first_record, nothing is written as long as the cluster can send earlier
-- records again; otherwise they are recorded as a gap.  `missing` counts the records of all gaps.
create or replace function write_batch(expected_owner bigint, in_stream bigint, previous_stream bigint,
                                       settled bigint, first_record bigint, end_record bigint,
                                       new_transactions jsonb, new_branches jsonb, new_events jsonb,
                                       new_audit jsonb, out lacked bigint, out missing bigint)
language plpgsql set search_path from current set lock_timeout = '5s' set work_mem = '32MB' set jit = off as $$
begin
    if current_setting('synchronous_commit') = 'off' then
        perform set_config('synchronous_commit', 'on', true);
    end if;
    perform lock_archive(expected_owner);
    select position into lacked from streams where stream = in_stream;
    if not found then
        lacked := start_stream(in_stream, previous_stream, first_record);
    end if;
    if lacked < first_record and first_record = settled then
        insert into gaps (stream, first_record, end_record, last_written_at)
        select in_stream, lacked, write_batch.first_record, written_at from streams where stream = in_stream;
    end if;
    if lacked < end_record and (lacked >= first_record or first_record = settled) then
        perform insert_rows(in_stream, lacked, new_transactions, new_branches, new_events, new_audit);
        update streams set position = end_record, written_at = now() where stream = in_stream;
    elsif lacked >= first_record then
        update streams set written_at = now() where stream = in_stream;
    end if;
    select coalesce(sum(g.end_record - g.first_record), 0) into missing from gaps g;
end
$$;

-- Drop the oldest week that was last written longer ago than the retention, by the clocks of both the server and
-- the leader.  The times in the rows are not used: a leader's clock may have been wrong.  Returns the week, or null.
create or replace function drop_expired_week(expected_owner bigint, retention_days bigint, leader_us bigint)
returns text language plpgsql set search_path from current set lock_timeout = '500ms' as $$
declare
    expired date;
    child regclass;
begin
    perform lock_archive(expected_owner);
    select min(week) into expired from partitions
    where least(now(), timestamptz 'epoch' + leader_us * interval '1 microsecond') - newest_at >
          retention_days * interval '24 hours';
    -- The hash chain may only lose its beginning.  What was written before this week's last audit row has expired
    -- too, even if its own week is kept for a transaction that ended late.
    delete from audit a using streams s
    where s.stream = a.stream and (s.started_at, a.record) <= (
        select o.started_at, l.record from audit l join streams o using (stream)
        where l.created_at >= expired::timestamp at time zone 'UTC'
          and l.created_at < (expired + 7)::timestamp at time zone 'UTC'
        order by 1 desc, 2 desc limit 1);
    -- A partition that an operator has detached is not dropped.
    for child in
        select i.inhrelid from unnest(array['transactions', 'branches', 'events', 'audit']) parent, pg_inherits i
        where i.inhrelid = to_regclass(parent || to_char(expired, '_YYYYMMDD'))
    loop
        execute format('drop table %s', child);
    end loop;
    delete from partitions where week = expired;
    return to_char(expired, 'YYYY-MM-DD');
end
$$;
