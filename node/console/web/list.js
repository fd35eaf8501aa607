/* A list of any length: only the rows in sight are elements, and pages are fetched on the way. */
import { fill, h } from "./dom.js";

export class LongList {
    /**
     * @param {{height: () => number, row: (item: any) => Element, more: () => void}} how `height` of a
     *   row in pixels; `more` is called near the end
     */
    constructor(how) {
        this.how = how;
        /** @type {any[]} */
        this.items = [];
        /** @type {any[]} those that have elements */
        this.drawn = [];
        this.node = h("div", { class: "long", "data-keep": "" });
        this.asked = 0;
        this.move = () => {
            this.asked ||= requestAnimationFrame(() => {
                this.asked = 0;
                this.draw();
            });
        };
        window.addEventListener("scroll", this.move, { passive: true });
        window.addEventListener("resize", this.move);
    }

    draw() {
        const height = this.how.height(),
            n = this.items.length;
        const above = -this.node.getBoundingClientRect().top;
        const first = Math.max(0, Math.floor(above / height) - 8);
        const last = Math.min(n, Math.ceil((above + window.innerHeight) / height) + 8);
        this.node.style.height = `${n * height}px`;
        const rows = [];
        for (let i = first; i < last; i++) {
            const row = this.how.row(this.items[i]);
            row.classList.add("long-row");
            /** @type {HTMLElement} */ (row).style.transform = `translateY(${i * height}px)`;
            /** @type {HTMLElement} */ (row).dataset.key = `${this.items[i].namespace}\n${this.items[i].xid}`;
            rows.push(row);
        }
        this.drawn = this.items.slice(first, last);
        fill(this.node, rows);
        if (last > n - 60) this.how.more();
    }

    close() {
        window.removeEventListener("scroll", this.move);
        window.removeEventListener("resize", this.move);
        cancelAnimationFrame(this.asked);
    }
}
