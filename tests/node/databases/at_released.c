/* Selects among the lists that embed.cmake makes of the released scripts. */
#include "at_released.h"

#include "released/1/at_install.h"
#include "released/2/at_install.h"
#include "released/3/at_install.h"
#include "released/4/at_install.h"
#include "released/5/at_install.h"
#include "released/6/at_install.h"
#include "released/7/at_install.h"
#include "released/8/at_install.h"

struct list {
    const char *const *sql;
    size_t n;
};

#define LIST(list) {(list), sizeof(list) / sizeof *(list)}

const char *const *at_released_statements(unsigned release, bool postgresql, size_t *n)
{
    static const struct list lists[AT_RELEASED_NEWEST][2] = {
        {LIST(at_install_mariadb_1), LIST(at_install_postgresql_1)},
        {LIST(at_install_mariadb_2), LIST(at_install_postgresql_2)},
        {LIST(at_install_mariadb_3), LIST(at_install_postgresql_3)},
        {LIST(at_install_mariadb_4), LIST(at_install_postgresql_4)},
        {LIST(at_install_mariadb_5), LIST(at_install_postgresql_5)},
        {LIST(at_install_mariadb_6), LIST(at_install_postgresql_6)},
        {LIST(at_install_mariadb_7), LIST(at_install_postgresql_7)},
        {LIST(at_install_mariadb_8), LIST(at_install_postgresql_8)}};
    *n = lists[release - 1][postgresql].n;
    return lists[release - 1][postgresql].sql;
}

const char *const *at_released_mysql_statements(unsigned release, size_t *n)
{
    static const struct list lists[] = {LIST(at_install_mysql_4), LIST(at_install_mysql_5),
                                        LIST(at_install_mysql_6), LIST(at_install_mysql_7),
                                        LIST(at_install_mysql_8)};
    *n = lists[release - 4].n;
    return lists[release - 4].sql;
}
