# Writes a header with the statements of postgresql*.sql and mariadb*.sql as lists of C strings.
# Lines of `--//` separate them; comments that have a line of their own stay out.
#
# The last one records what has been installed: AT_DIGEST_<kind>, the digest of all texts.  AT_ROUTINES_<kind> is how
# many routines there are then, at least.
#     cmake -DFROM=folder -DOUT=header [-DSUFFIX=of_the_names] -P embed.cmake
set(header "/* Made by embed.cmake. */\n")
# The order of the parts.  On MariaDB the last two wait for open transactions, so rollbacks must not need them.
set(parts_postgresql enrol seata restore)
set(parts_mariadb restore enrol seata)
foreach(kind postgresql mariadb)
    file(READ ${FROM}/${kind}.sql text)
    foreach(part ${parts_${kind}})
        if(EXISTS ${FROM}/${kind}_${part}.sql) # earlier releases, which tests install, have fewer
            file(READ ${FROM}/${kind}_${part}.sql more)
            string(APPEND text "--//\n${more}")
        endif()
    endforeach()
    string(REPLACE "\n--\n" "\n-- \n" text "\n${text}")
    string(REGEX REPLACE "\n *-- [^\n]*" "" text "${text}")
    string(REGEX REPLACE "\n+" "\n" text "${text}")
    string(REGEX REPLACE "^\n|\n$" "" text "${text}")
    string(MD5 digest "${text}")
    if(kind STREQUAL mariadb)
        string(APPEND text "\n--//\ncreate or replace function assent_at_installed() returns char(32) "
            "deterministic return '${digest}'")
    else()
        string(APPEND text "\n--//\ncomment on table assent_at.release is '${digest}'")
    endif()
    string(REGEX MATCHALL "create or replace (function|procedure) [a-z_.]+\\(" routines "${text}")
    list(LENGTH routines count)
    string(APPEND header "#define AT_DIGEST_${kind}${SUFFIX} \"${digest}\"\n"
        "#define AT_ROUTINES_${kind}${SUFFIX} \"${count}\"\n")
    string(REPLACE "\\" "\\\\" text "${text}")
    string(REPLACE "\"" "\\\"" text "${text}")
    string(REPLACE "\n--//\n" "\",\n\"" text "${text}")
    string(REGEX REPLACE "\n([^\"])" "\\\\n\"\n\"\\1" text "${text}")
    string(APPEND header "static const char *const at_install_${kind}${SUFFIX}[] = {\n\"${text}\"};\n")
endforeach()
file(WRITE ${OUT} "${header}")
