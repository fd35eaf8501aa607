drop table if exists orders, stock;
create table orders (id int primary key, paid bigint not null default 0, closed boolean not null default false);
create table stock (source varchar(20), item varchar(20), count int not null, primary key (source, item));
insert into stock values ('supplier', 'piano', 0), ('partner', 'piano', 1);
