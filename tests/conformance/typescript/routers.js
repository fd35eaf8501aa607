// Serves POST routes and GET queries with each framework, and returns the listening server.
//
// A route gets the parsed body and the framework's request, and returns JSON or throws an error with a `status`, which
// takes the framework's own way for errors. `/work-twice` passes the library a second time. A query gets the parameters
// of its URL.
import { once } from "node:events";
import { createServer } from "node:http";

const HOST = "127.0.0.1";

async function listen(server, port) {
  await once(server.listen(port, HOST), "listening");
  return server;
}

export const ROUTERS = {
  async express(service, routes, queries, port) {
    const { default: express } = await import("express");
    const app = express().use(service.middleware, express.json()).use("/work-twice", service.middleware);
    for (const [path, query] of Object.entries(queries)) app.get(path, async (request, response) => response.json(await query(request.query)));
    for (const [path, route] of Object.entries(routes)) app.post(path, async (request, response) => response.json(await route(request.body, request)));
    app.use((error, _request, response, _next) => response.status(error.status).json({ error: error.message }));
    return listen(createServer(app), port);
  },

  async fastify(service, routes, queries, port) {
    const app = (await import("fastify")).default().addHook("onRequest", service.fastifyHook);
    for (const [path, query] of Object.entries(queries)) app.get(path, (request) => query(request.query));
    app.setErrorHandler((error, _, reply) => reply.status(error.status ?? 500).send({ error: error.message }));
    for (const [path, route] of Object.entries(routes))
      app.post(path, { onRequest: path === "/work-twice" ? [service.fastifyHook] : [] }, (request) => route(request.body, request));
    await app.listen({ host: HOST, port });
    return app.server;
  },

  async hono(service, routes, queries, port) {
    const [{ Hono }, { getRequestListener }] = [await import("hono"), await import("@hono/node-server")];
    const app = new Hono().onError((error, c) => c.json({ error: error.message }, error.status));
    app.use("/work-twice", (c, next) => new Promise((resolve) => service.middleware(c.env.incoming, c.env.outgoing, () => resolve(next()))));
    for (const [path, route] of Object.entries(routes)) app.post(path, async (c) => c.json(await route(await c.req.json(), c)));
    for (const [path, query] of Object.entries(queries)) app.get(path, async (c) => c.json(await query(c.req.query())));
    const listener = getRequestListener(app.fetch);
    return listen(createServer((request, response) => service.middleware(request, response, () => listener(request, response))), port);
  },

  async nestjs(service, routes, queries, port) {
    const [{ NestFactory }, nest] = [await import("@nestjs/core"), await import("@nestjs/common")];
    // Node.js has no syntax for decorators.
    class Routes {}
    const add = (name, decorators, handle) => {
      Routes.prototype[name] = handle;
      nest.Req()(Routes.prototype, name, 0);
      for (const decorate of decorators) decorate(Routes.prototype, name, Object.getOwnPropertyDescriptor(Routes.prototype, name));
    };
    for (const [path, query] of Object.entries(queries)) add(path, [nest.Get(path)], (request) => query(request.query));
    for (const [path, route] of Object.entries(routes)) {
      add(path, [nest.Post(path), nest.HttpCode(200)], (request) =>
        route(request.body, request).catch((error) => Promise.reject(new nest.HttpException({ error: error.message }, error.status))));
    }
    class Shop {
      configure(consumer) {
        consumer.apply(service.middleware).forRoutes("work-twice");
      }
    }
    nest.Controller()(Routes);
    nest.Module({ controllers: [Routes] })(Shop);
    const app = await NestFactory.create(Shop, { logger: ["error"] });
    return app.use(service.middleware).listen(port, HOST);
  },
};
