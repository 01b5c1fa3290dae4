package trail

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/audit"
	"github.com/starlingdeploy/starling/server/notify"
)

// StreamSubject names a stream in warnings and in its sealed target.
func StreamSubject(k *raftfsm.AuditStream) string { return "stream " + k.Name }

// CreateAuditStream implements httpapi.Auditor.
func (s *Trail) CreateAuditStream(ctx context.Context, actor string, n starling.NewAuditStream) (*starling.AuditStreamStatus, error) {
	to, err := audit.CheckStream(n)
	if err != nil {
		return nil, err
	}
	if !s.audits() {
		return nil, starling.ErrNoAudit
	}
	k, out := &raftfsm.AuditStream{Name: n.Name, Kind: n.Kind, To: to}, &starling.AuditStreamStatus{Name: n.Name, Kind: n.Kind, To: to}
	if n.Kind == audit.KindWebhook {
		if err := s.cfg.Poster.CheckURL(n.URL); err != nil {
			return nil, err
		}
		if out.Secret, err = s.cfg.Sealer.NewSigningSecret(); err != nil {
			return nil, err
		}
		if k.Sealed, err = s.cfg.Sealer.Seal(StreamSubject(k), notify.Target{Kind: starling.SinkWebhook, URL: n.URL, Secret: out.Secret}); err != nil {
			return nil, err
		}
	}
	if _, err := s.cfg.Propose(ctx, actor, raftfsm.TypeAuditStreamCreate, k); err != nil {
		return nil, err
	}
	return out, nil
}

// DeleteAuditStream implements httpapi.Auditor.
func (s *Trail) DeleteAuditStream(ctx context.Context, actor, name string) error {
	if !s.audits() {
		return starling.ErrNoAudit // even a rejected command would raise the level in use
	}
	_, err := s.cfg.Propose(ctx, actor, raftfsm.TypeAuditStreamDelete, raftfsm.AuditStream{Name: name})
	return err
}

// AuditStatus implements httpapi.Auditor.
func (s *Trail) AuditStatus() starling.AuditStatus {
	v := s.cfg.FSM.View()
	out := starling.AuditStatus{Region: s.cfg.Region, Chains: v.AuditMarks("")}
	if trail, ok := v.AuditTrail(); ok {
		out.Chain, out.Retention = trail.Chain, trail.AuditRetention
	}
	for _, m := range out.Chains {
		out.Bytes += v.AuditChain(m.Chain).Bytes
	}
	for _, k := range v.AuditStreams() {
		st := starling.AuditStreamStatus{Name: k.Name, Kind: k.Kind, To: k.To}
		for _, m := range v.AuditMarks(s.cfg.Region) {
			st.Pending += m.Last - max(k.Sent[m.Chain], m.First-1)
		}
		if why, ok := s.failures.Load(StreamSubject(k)); ok {
			st.Error = why.(string)
		}
		out.Streams = append(out.Streams, st)
	}
	return out
}

// streamer returns a function that sends a stream's pending entries.
func (s *Trail) streamer(of *raftfsm.AuditStream) func(context.Context) error {
	files := &audit.Files{Dir: filepath.Join(s.cfg.Dir, of.Name)}
	return func(ctx context.Context) error {
		if err := starling.CheckName("name", of.Name); err != nil { // a name from a snapshot is untrusted
			return err
		}
		v := s.cfg.FSM.View()
		for _, k := range v.AuditStreams() {
			if k.Name != of.Name || k.Made != of.Made {
				continue
			}
			for _, m := range v.AuditMarks(s.cfg.Region) {
				if err := s.streamChain(ctx, v, k, m.Chain, files); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// streamChain sends a chain's unsent entries to a stream. The leader commits its position, so that the next leader can resume.
func (s *Trail) streamChain(ctx context.Context, v raftfsm.View, k *raftfsm.AuditStream, chain string, files *audit.Files) (err error) {
	seq := k.Sent[chain]
	if k.Kind == audit.KindFile {
		if seq, err = files.Last(chain); err != nil {
			return err
		}
	}
	for ctx.Err() == nil {
		if s.cfg.Leader() != nil && min(seq, v.AuditChain(chain).Last) > k.Sent[chain] {
			sent := raftfsm.AuditStream{Name: k.Name, Made: k.Made, Sent: map[string]uint64{chain: seq}}
			if _, err := s.cfg.Propose(ctx, s.actor(), raftfsm.TypeAuditStreamSent, sent); err != nil {
				return err
			}
		}
		b, err := audit.NextBatch(v, chain, seq)
		if b == nil || err != nil {
			return err
		}
		if err := s.sendAudit(ctx, k, b, files); err != nil {
			return err
		}
		if seq > 0 && b.First > seq+1 {
			s.cfg.Logger.Error("retention deleted audit entries before they were streamed", "stream", k.Name, "chain", chain, "first", seq+1, "last", b.First-1)
		}
		seq = b.Last
	}
	return ctx.Err()
}

func (s *Trail) sendAudit(ctx context.Context, k *raftfsm.AuditStream, b *audit.Batch, files *audit.Files) error {
	switch k.Kind {
	case audit.KindFile:
		return files.Append(b)
	case audit.KindSyslog:
		return audit.Syslog{URL: k.To, Host: s.cfg.Name, Dialer: s.cfg.Poster.Dialer()}.Send(ctx, b.Lines, s.cfg.Now())
	}
	var target notify.Target
	if err := s.cfg.Sealer.Open(StreamSubject(k), k.Sealed, &target); err != nil {
		return err
	}
	return s.cfg.Poster.PostLines(ctx, &target, fmt.Sprintf("audit-%d-%s", b.First, b.Hash.Hex()), b.Lines, s.cfg.Now())
}
