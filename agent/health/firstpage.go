package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"time"
)

// checkFirstPage fails only after a server error. A working program may have no page at /, be slow at first, or not speak HTTP/1.
func (c *Checker) checkFirstPage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Spec.Timeout.D())
	defer cancel()
	deadline, _ := ctx.Deadline() // a dial can time out just before ctx does
	err := c.ask(c.Spec.TCP, func(address string, dial dialFunc) (netip.AddrPort, error) {
		return c.checkHTTP(ctx, "http://"+address+"/", c.PageHost, dial)
	})
	switch answer, answered := errors.AsType[*statusError](err); {
	case answered && isServerError(answer.status):
		c.pageErr = fmt.Errorf("%w; if that is expected, replace health.tcp with health.http and a page that must work", err)
	case err != nil && !time.Now().Before(deadline), ctx.Err() != nil: // the next check asks again
	default:
		c.FirstPage, c.pageErr = false, nil
	}
	return c.pageErr
}

// isServerError excludes the statuses with which a working server rejects GET or HTTP/1.
func isServerError(status int) bool {
	return status/100 == 5 && status != http.StatusNotImplemented && status != http.StatusHTTPVersionNotSupported
}
