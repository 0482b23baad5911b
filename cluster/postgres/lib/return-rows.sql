-- Runs on the primary, in one transaction. Inserts the saved rows that the real tables lack.

-- The triggers have already run for these rows. This also turns off the foreign keys, so the end of this file checks them.
set local session_replication_role = replica;
create temp table results (target regclass, returned bigint, different bigint);

create function pg_temp.names(target regclass, numbers smallint[], prefix text) returns text language sql as $$
    select string_agg(prefix || quote_ident(attname), ', ' order by array_position(numbers, attnum))
    from pg_attribute where attrelid = target and attnum = any (numbers)
$$;

create procedure pg_temp.return_rows(target regclass, saved regclass, columns text) language plpgsql as $$
declare
    key smallint[] := (select conkey from pg_constraint where conrelid = target and contype = 'p');
    returned bigint;
    different bigint;
begin
    if key is null then
        raise 'the table % has no primary key, so its rows would be there twice', target;
    end if;
    execute format(
        'insert into %1$s (%3$s) overriding system value select %3$s from %2$s s where not exists (select from %1$s t where (%4$s) = (%5$s))',
        target, saved, columns, pg_temp.names(target, key, 't.'), pg_temp.names(target, key, 's.'));
    get diagnostics returned = row_count;
    execute format('select count(*) from (select row(%3$s)::text from %2$s except select row(%3$s)::text from %1$s) rest', target, saved, columns)
        into different;
    insert into results values (target, returned, different);
end
$$;

\include /data/return.sql

do $$
declare
    link record;
    is_broken boolean;
begin
    for link in
        select conrelid::regclass as child, confrelid::regclass as parent,
            pg_temp.names(conrelid, conkey, 'c.') as own, pg_temp.names(confrelid, confkey, 'p.') as other
        from pg_constraint c
        where contype = 'f' and convalidated and conparentid = 0
            and exists (select from results where returned > 0 and (target = conrelid
                or conrelid in (select relid from pg_partition_tree(target) union select relid from pg_partition_ancestors(target))))
    loop
        execute format('select exists (select from %s c where (%3$s) is not null and not exists (select from %2$s p where (%4$s) = (%3$s)))',
            link.child, link.parent, link.own, link.other) into is_broken;
        if is_broken then
            raise 'rows of % refer to missing rows of %, so name that table too', link.child, link.parent;
        end if;
    end loop;
end
$$;

-- `truncate ... restart identity` resets the sequences, which would then repeat the keys of the returned rows.
do $$
declare
    counter record;
begin
    for counter in
        select target, attname, seqrelid::regclass as sequence
        from results join pg_attribute on attrelid = target and attnum > 0 and not attisdropped
            join pg_sequence on seqrelid = pg_get_serial_sequence(target::text, attname)::regclass
        where returned > 0 and seqincrement > 0 and atttypid in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)
    loop
        execute format('select setval(%1$L, max(%2$I)) from %3$s having max(%2$I) > (select last_value - (not is_called)::int from %1$s)',
            counter.sequence, counter.attname, counter.target);
    end loop;
end
$$;

select format('%s: rows returned: %s', target, returned)
    || case when different > 0 then format('; not returned, because their key now has other values: %s', different) else '' end
from results;
