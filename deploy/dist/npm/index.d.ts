/** The path of the server. */
export const assentd: string;
/** The path of the command-line client. */
export const assentctl: string;
