package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// EnableAudit permanently enables the region's audit trail, or changes its retention.
func (c *Client) EnableAudit(ctx context.Context, r starling.AuditRetention) (starling.AuditStatus, error) {
	return fetch[starling.AuditStatus](ctx, c, http.MethodPut, "/v1/audit", nil, r)
}

// AuditStatus returns the retention, chains and streams of the region's audit trail.
func (c *Client) AuditStatus(ctx context.Context) (starling.AuditStatus, error) {
	return fetch[starling.AuditStatus](ctx, c, http.MethodGet, "/v1/audit", nil, nil)
}

// AuditEntries returns changes and refusals, newest first: 50 unless f says otherwise, 1,000 at most.
func (c *Client) AuditEntries(ctx context.Context, f starling.AuditFilter) ([]starling.AuditEntry, error) {
	q := url.Values{"app": {f.App}, "who": {f.Who}, "refused": {strconv.FormatBool(f.Refused)}}
	if !f.Since.IsZero() {
		q.Set("since", f.Since.Format(time.RFC3339Nano))
	}
	if f.Limit != 0 {
		q.Set("limit", strconv.Itoa(f.Limit))
	}
	return fetch[[]starling.AuditEntry](ctx, c, http.MethodGet, "/v1/audit/entries?"+q.Encode(), nil, nil)
}

// ExportAudit returns the audit trail as JSON lines, or with headOnly just a signed checkpoint of its end. The caller
// must close the reader.
func (c *Client) ExportAudit(ctx context.Context, headOnly bool) (io.ReadCloser, error) {
	res, err := c.request(ctx, http.MethodGet, "/v1/audit/export?head="+strconv.FormatBool(headOnly), nil, nil)
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// CreateAuditStream streams the region's audit trail to a destination, starting at its oldest entry.
func (c *Client) CreateAuditStream(ctx context.Context, n starling.NewAuditStream) (starling.AuditStreamStatus, error) {
	return fetch[starling.AuditStreamStatus](ctx, c, http.MethodPost, "/v1/audit/streams", nil, n)
}

// DeleteAuditStream ends a stream.
func (c *Client) DeleteAuditStream(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodDelete, "/v1/audit/streams/"+url.PathEscape(name), nil, nil, nil)
}
