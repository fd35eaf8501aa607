//go:build gin

package main

import (
	"net/http"

	"github.com/gin-gonic/gin"
)

func init() {
	makeRouter = func(join middleware, serve route, receiver http.Handler) http.Handler {
		handler := func(c *gin.Context) {
			if status, body := serve(c.Request); body != "" {
				c.String(status, "%s", body)
			}
		}
		gin.SetMode(gin.ReleaseMode)
		router, inner := gin.New(), gin.New()
		inner.POST("/work-twice", handler)
		router.Any("/:route", handler)
		router.POST("/work-twice", gin.WrapH(join(inner)))
		router.POST("/receive", gin.WrapH(receiver))
		return join(router)
	}
}
