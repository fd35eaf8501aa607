/* The style and the script that the pages contain. */
#include "report.h"

const unsigned char report_css[] = {
#embed "report.css" suffix(, 0)
};

const unsigned char report_timeline_js[] = {
#embed "timeline.js" suffix(, 0)
};
