/* The transactions of the last hours, as a chart.  Chart.js is there if the node was built with it. */
import { getAvailable } from "./archive.js";
import { fill, h } from "./dom.js";
import { every, serially } from "./parts.js";
import { formatIso, t } from "./text.js";

const INTERVAL_MS = 600e3;
const INTERVALS = 24;
const SAMPLE_ROWS = 200;

/**
 * Transactions per minute that began in an interval, by outcome.  A busy interval is estimated from its last
 * SAMPLE_ROWS.  Null: they cannot be read.
 * @param {number} fromMs
 */
async function readRate(fromMs) {
    const toMs = fromMs + INTERVAL_MS;
    const period = { fromUs: fromMs * 1000, toUs: toMs * 1000, limit: SAMPLE_ROWS };
    const page = await getAvailable("/transactions", period).catch(() => null);
    if (page === null || page.archiveError) return null;
    /** @type {any[]} */
    const rows = page.transactions;
    const startMs = page.next !== null && rows.length > 0 ? rows[rows.length - 1].createdUs / 1000 : fromMs;
    const minutes = Math.max(Math.min(toMs, Date.now()) - startMs, startMs === fromMs ? 60e3 : 1) / 60e3;
    const rate = (/** @type {string} */ status) => rows.filter((tx) => tx.status === status).length / minutes;
    return { committed: rate("COMMITTED"), back: rate("ROLLED_BACK") };
}

/** @type {Promise<any> | null} */
let library = null;
function load() {
    library ??= new Promise((done) => {
        const script = h("script", {
            src: "chart.min.js",
            onload: () => done(/** @type {any} */ (window).Chart),
            onerror: () => done(null),
        });
        document.head.append(script);
    });
    return library;
}

/** @param {string} name */
const colour = (name) => {
    const probe = h("i", { class: name, hidden: true });
    document.body.append(probe);
    const value = getComputedStyle(probe).color;
    probe.remove();
    return value;
};

export function drawRates() {
    const canvas = h("canvas", { role: "img", "aria-label": t("rates") });
    const box = h("div", { class: "chart", "data-keep": "" }, canvas);
    /** @type {any} */
    let chart = null;
    let closed = false;
    const themed = () => {
        chart?.destroy();
        chart = null;
        begin();
    };
    const system = matchMedia("(prefers-color-scheme: dark)");

    async function begin() {
        const Chart = await load();
        if (closed || chart !== null) return;
        if (!Chart) {
            fill(box, [h("p", { class: "soft body" }, t("rates.none"))]);
            return;
        }
        const soft = colour("soft");
        Chart.defaults.font.family = getComputedStyle(document.body).fontFamily;
        /** @param {string} label @param {string} tone */
        const set = (label, tone) => ({
            label,
            data: [],
            borderColor: colour(tone),
            backgroundColor: colour(tone),
            borderWidth: 2,
            pointRadius: 0,
            tension: 0,
        });
        chart = new Chart(canvas, {
            type: "line",
            data: {
                labels: [],
                datasets: [set(t("status.COMMITTED"), "good"), set(t("status.ROLLED_BACK"), "warn")],
            },
            options: {
                animation: false,
                responsive: true,
                maintainAspectRatio: false,
                interaction: { intersect: false, mode: "index" },
                plugins: { legend: { align: "end", labels: { color: soft, boxWidth: 10, boxHeight: 3 } } },
                scales: {
                    x: { ticks: { color: soft, maxTicksLimit: 5, maxRotation: 0 }, grid: { display: false } },
                    y: {
                        beginAtZero: true,
                        suggestedMax: 1,
                        ticks: { color: soft, maxTicksLimit: 5 },
                        grid: { color: colour("line-colour") },
                    },
                },
            },
        });
        draw();
    }
    /** @type {Map<number, {committed: number, back: number} | null>} by the start of the interval */
    const rates = new Map();
    function listIntervals() {
        const last = Math.floor(Date.now() / INTERVAL_MS);
        return Array.from({ length: INTERVALS }, (_, i) => (last - INTERVALS + 1 + i) * INTERVAL_MS);
    }
    /* One request at a time, so that those of the page go first.  The newest two intervals still change. */
    const refresh = serially(async () => {
        for (const [age, at] of listIntervals().reverse().entries()) {
            if (closed) return;
            if (age < 2 || !rates.get(at)) rates.set(at, await readRate(at));
        }
        if (!closed) draw();
    });
    function draw() {
        if (chart === null) return;
        const starts = listIntervals();
        chart.data.labels = starts.map((at) => formatIso(at).slice(11, 16));
        chart.data.datasets[0].data = starts.map((at) => rates.get(at)?.committed ?? null);
        chart.data.datasets[1].data = starts.map((at) => rates.get(at)?.back ?? null);
        chart.update("none");
    }
    const stop = every(15000, refresh);
    setTimeout(refresh, 50);
    window.addEventListener("themed", themed);
    system.addEventListener("change", themed);
    setTimeout(begin, 50); /* the numbers come first */
    return {
        node: box,
        close: () => {
            closed = true;
            stop();
            chart?.destroy();
            window.removeEventListener("themed", themed);
            system.removeEventListener("change", themed);
        },
    };
}
