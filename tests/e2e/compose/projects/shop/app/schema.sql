create table orders (item text);
create table migrations as select 1 as number;
