alter table orders add if not exists amount int default 1;
insert into migrations values (2);
