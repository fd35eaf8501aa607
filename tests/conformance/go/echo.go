//go:build echo

package main

import (
	"net/http"

	"github.com/labstack/echo/v5"
)

func init() {
	makeRouter = func(join middleware, serve route, receiver http.Handler) http.Handler {
		handler := func(c *echo.Context) error {
			status, body := serve(c.Request())
			if status != http.StatusOK { // Echo writes it after its middleware has returned
				return echo.NewHTTPError(status, body)
			} else if body == "" {
				return nil
			}
			return c.String(status, body)
		}
		e := echo.New()
		e.Use(echo.WrapMiddleware(join))
		e.Any("/:route", handler)
		e.POST("/work-twice", handler, echo.WrapMiddleware(join))
		e.POST("/receive", echo.WrapHandler(receiver))
		return e
	}
}
