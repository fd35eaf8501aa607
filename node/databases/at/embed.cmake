# Writes a header with the statements of the .sql files as lists of C strings, one for each kind of server.
# Lines of `--//` separate them; comments that have a line of their own stay out.
#
# MySQL uses the files of MariaDB.  The lines `--if mariadb` or `--if mysql`, `--else` and `--end` enclose what
# is for one of them; translate_for_mysql() replaces what MySQL only spells differently.
#
# The last statement records what has been installed: AT_DIGEST_<kind>, the digest of all texts.  AT_ROUTINES_<kind>
# is how many routines there are then, at least.
#     cmake -DFROM=folder -DOUT=header [-DSUFFIX=of_the_names] -P embed.cmake
set(header "/* Made by embed.cmake. */\n")
# The order of the files.  On MariaDB those from enrol on wait for open transactions, so rollbacks must not need them.
set(files_postgresql postgresql postgresql_enrol postgresql_seata postgresql_restore)
set(files_mariadb mariadb mariadb_unrecorded mariadb_unchecked mariadb_restore mariadb_enrol mariadb_cascade mariadb_seata)
set(files_mysql mariadb mariadb_unrecorded mariadb_unchecked mysql mariadb_restore mariadb_enrol mariadb_cascade mariadb_seata)

# The markers become single characters, because these regular expressions cannot stop at the first of several.
macro(select_parts kind)
    string(ASCII 1 own)
    string(ASCII 2 other)
    string(ASCII 3 else)
    string(ASCII 4 end)
    string(REPLACE "\n--if ${kind}" "${own}" text "${text}")
    string(REGEX REPLACE "\n--if [a-z]+" "${other}" text "${text}")
    string(REPLACE "\n--else" "${else}" text "${text}")
    string(REPLACE "\n--end" "${end}" text "${text}")
    string(REGEX REPLACE "${other}[^${else}${end}]*[${else}${end}]" "" text "${text}")
    string(REGEX REPLACE "${else}[^${end}]*" "" text "${text}")
    string(REGEX REPLACE "[${own}${end}]" "" text "${text}")
endmacro()

# md5(X) becomes left(sha2(X, 256), 32).  X ends at the matching parenthesis, also where a routine pieces it together.
function(replace_md5)
    string(FIND "${text}" "md5(" at)
    while(at GREATER -1)
        string(SUBSTRING "${text}" 0 ${at} before)
        math(EXPR at "${at} + 4")
        string(SUBSTRING "${text}" ${at} -1 rest)
        set(argument "")
        set(depth 1)
        while(depth GREATER 0)
            string(REGEX MATCH "^[^()]*[()]" piece "${rest}")
            if(piece MATCHES "\\($")
                math(EXPR depth "${depth} + 1")
            else()
                math(EXPR depth "${depth} - 1")
            endif()
            string(APPEND argument "${piece}")
            string(LENGTH "${piece}" size)
            string(SUBSTRING "${rest}" ${size} -1 rest)
        endwhile()
        string(REGEX REPLACE "\\)$" "" argument "${argument}")
        set(text "${before}left(sha2(${argument}, 256), 32)${rest}")
        string(FIND "${text}" "md5(" at)
    endwhile()
    set(text "${text}" PARENT_SCOPE)
endfunction()

macro(translate_for_mysql)
    if(NOT SUFFIX STREQUAL _4) # that release, which tests install, used MD5
        replace_md5()
    endif()
    string(REGEX REPLACE "create or replace (function|procedure) ([a-z_]+)"
        "drop \\1 if exists \\2; create \\1 if not exists \\2" text "${text}")
    string(REGEX REPLACE "execute immediate ([^;]*);"
        "set @assent_at_sql = \\1; prepare assent_at from @assent_at_sql; execute assent_at;" text "${text}")
    string(REPLACE "utf8mb4_nopad_bin" "utf8mb4_0900_bin" text "${text}")
    string(REGEX REPLACE "is_generated( = 'NEVER')?" "generation_expression = ''" text "${text}")
    # Routines and triggers keep the collation of their creator, and some functions give this one whatever that is.
    string(REPLACE "set sql_mode = '" "set collation_connection = utf8mb4_0900_ai_ci, sql_mode = '" text "${text}")
    # Names of tables.  In utf8mb4 they would be compared with information_schema without regard to case or indexes.
    string(REPLACE "varchar(64) charset utf8mb4" "varchar(64) charset utf8mb3 collate utf8mb3_bin" text "${text}")
endmacro()

foreach(kind postgresql mariadb mysql)
    if(NOT EXISTS ${FROM}/${kind}.sql) # earlier releases, which tests install, have fewer files
        continue()
    endif()
    set(text "")
    foreach(name ${files_${kind}})
        if(EXISTS ${FROM}/${name}.sql)
            file(READ ${FROM}/${name}.sql more)
            string(APPEND text "--//\n${more}")
        endif()
    endforeach()
    string(SUBSTRING "${text}" 4 -1 text)
    select_parts(${kind})
    string(REPLACE "\n--\n" "\n-- \n" text "${text}")
    string(REGEX REPLACE "\n *-- [^\n]*" "" text "${text}")
    string(REGEX REPLACE "\n+" "\n" text "${text}")
    string(REGEX REPLACE "^\n|\n$" "" text "${text}")
    string(MD5 digest "${text}")
    if(kind STREQUAL postgresql)
        string(APPEND text "\n--//\ncomment on table assent_at.release is '${digest}'")
    else()
        string(APPEND text "\n--//\ncreate or replace function assent_at_installed() returns char(32) "
            "deterministic return '${digest}'")
    endif()
    string(REGEX MATCHALL "create or replace (function|procedure) [a-z_.]+\\(" routines "${text}")
    list(LENGTH routines count)
    if(kind STREQUAL mysql)
        translate_for_mysql()
    endif()
    string(APPEND header "#define AT_DIGEST_${kind}${SUFFIX} \"${digest}\"\n"
        "#define AT_ROUTINES_${kind}${SUFFIX} \"${count}\"\n")
    string(REPLACE "\\" "\\\\" text "${text}")
    string(REPLACE "\"" "\\\"" text "${text}")
    string(REPLACE "\n--//\n" "\",\n\"" text "${text}")
    string(REGEX REPLACE "\n([^\"])" "\\\\n\"\n\"\\1" text "${text}")
    string(APPEND header "static const char *const at_install_${kind}${SUFFIX}[] = {\n\"${text}\"};\n")
endforeach()
file(WRITE ${OUT} "${header}")
