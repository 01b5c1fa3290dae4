package rpc

import "context"

// The routes of the audit trail. Their messages are those of the log (package raftfsm).
const (
	RouteAuditNotes  = "POST /rpc/v1/audit/notes"  // callers: servers of the region
	RouteAuditBlocks = "POST /rpc/v1/audit/blocks" // callers: servers of any region
)

// NoteAudit has the leader commit a raftfsm.AuditNotes.
func (c *Client) NoteAudit(ctx context.Context, notes any) error {
	return c.call(ctx, RouteAuditNotes, "", nil, notes, nil)
}

// AuditBlocks reads into a *[]raftfsm.AuditBlock what the called region has beyond have: of its own chains, and of those named there.
func (c *Client) AuditBlocks(ctx context.Context, have map[string]uint64, blocks any) error {
	return c.call(ctx, RouteAuditBlocks, "", nil, have, blocks)
}
