package raftnode

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/google/renameio/v2"
	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/raftfsm"
)

// Seed creates a Raft directory from which a server starts with the given state, as the only server of its region. dir
// must not exist.
func Seed(dir, name, addr string, state raftfsm.View) (err error) {
	conf := Config{Name: name, DataDir: dir, Logger: slog.New(slog.DiscardHandler)}
	conf.withDefaults()
	st, err := openStores(&conf, conf.Logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.disk.Close()) }()
	const term = 1
	if err := st.stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	if err := snapshotAlone(st, name, addr, state, term); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	return renameio.WriteFile(filepath.Join(dir, appliedFile), nil, 0o600) // see UpgradedFromLevel4
}

// snapshotAlone writes a snapshot of a state with a configuration of one server.
func snapshotAlone(st *stores, name, addr string, state raftfsm.View, term uint64) error {
	at, trans := raft.NewInmemTransport(raft.ServerAddress(addr))
	conf := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(name), Address: at}}}
	sink, err := st.snaps.Create(raft.SnapshotVersionMax, state.Index()+1, term, conf, 1, trans)
	if err != nil {
		return err
	}
	return persist(state, sink)
}
