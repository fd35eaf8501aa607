create table author as select current_user::text as name;
grant usage on schema migrated to assent;
grant select on author to assent;
