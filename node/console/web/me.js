/* Who is logged in, and whether that is enough for an act.  The nodes check it again. */
import { Refusal, get, session } from "./api.js";

const ROLES = ["", "viewer", "client", "operator", "admin"];

/** @type {{name: string, anonymous: boolean, role: string, grants: {namespace: string, role: string}[]} | null} */
let me = null;

/** Ask the node; it wants a login if there is none.  A node of an older version knows no roles. */
export async function learn() {
    try {
        me = await get("/whoami");
    } catch (error) {
        if (!(error instanceof Refusal) || error.status !== 404) throw error;
        me = { name: "", anonymous: true, role: "", grants: [] };
    }
    if (me?.name && (!me.anonymous || !session.name)) session.name = me.name;
    return me;
}

export const who = () => me;

/** The highest role in a namespace; "": none. */
export function role(namespace = session.namespace) {
    const own = (me?.grants ?? []).filter((g) => g.namespace === namespace).map((g) => g.role);
    return ROLES[Math.max(...[me?.role ?? "", ...own].map((r) => ROLES.indexOf(r)))];
}

/**
 * What nobody has told yet is allowed: the node says no if it must.
 * @param {string} needs
 */
export const may = (needs, namespace = session.namespace) =>
    me === null || me.anonymous || ROLES.indexOf(role(namespace)) >= ROLES.indexOf(needs);

/**
 * The same in at least one namespace.
 * @param {string} needs
 */
export const mayAnywhere = (needs) => mayAll(needs) || (me?.grants ?? []).some((g) => may(needs, g.namespace));

/**
 * The same for what needs a role for all namespaces.
 * @param {string} needs
 */
export const mayAll = (needs) =>
    me === null || me.anonymous || ROLES.indexOf(me.role) >= ROLES.indexOf(needs);
