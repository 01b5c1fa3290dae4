package health

import (
	"context"
	"errors"
	"net/netip"
	"time"
)

var errNoAnswerYet = errors.New("the program accepts connections, but has not answered a request for / yet")

// checkFirstAnswer fails while a request for / times out. Servers such as gunicorn listen before they have loaded their app.
// A working program may never answer in time, so this uses at most half of the time that the deadline leaves for a start.
func (c *Checker) checkFirstAnswer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Spec.Timeout.D())
	defer cancel()
	deadline, _ := ctx.Deadline()
	err := c.ask(c.Spec.TCP, func(address string, dial dialFunc) (netip.AddrPort, error) {
		return c.checkHTTP(ctx, "http://"+address+"/", c.PageHost, dial)
	})
	if timedOut := err != nil && !time.Now().Before(deadline); timedOut && time.Since(c.awaitedAt) < (c.Spec.Deadline-c.Spec.HealthyAfter).D()/2 {
		return errNoAnswerYet
	}
	c.FirstAnswer = false
	return nil
}
