-- Runs on the copy. Saves the rows of :table, and prints the statements that return them. See return-rows.sql.
create procedure pg_temp.check_table(target regclass) language plpgsql as $$
begin
    if exists (select from pg_class where relpersistence = 'u' and (oid = target or oid in (select relid from pg_partition_tree(target)))) then
        raise 'the table % is unlogged, so the archive has none of its rows', target;
    end if;
    if exists (select from pg_inherits join pg_class on oid = inhparent where inhparent = target and relkind = 'r') then
        raise 'other tables inherit from %, and their rows would return to the wrong table', target;
    end if;
end
$$;
call pg_temp.check_table(:'table');

select
    (select format('%s.%I', relnamespace::regnamespace, relname) from pg_class where oid = :'table'::regclass) as name,
    '/data/rows-' || :number as file,
    (select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
        where attrelid = :'table'::regclass and attnum > 0 and not attisdropped and attgenerated = '') as columns
\gset

copy (select :columns from :name) to :'file';

select format(
    E'create temp table old_%1$s as select %2$s from %3$s with no data;\n\\copy old_%1$s from %4$L\ncall pg_temp.return_rows(%5$L, %6$L, %7$L);',
    :number, :'columns', :'name', :'file', :'name', 'old_' || :number, :'columns'
);
