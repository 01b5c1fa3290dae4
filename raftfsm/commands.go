package raftfsm

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// commands gives each command type its minimum level and its handler. A new type needs a new level; see Level. Level 1
// commands do not raise the level in use. That level is replicated state, so these numbers must match those of the
// first release.
var commands = map[Type]struct {
	level int
	apply handler
}{
	TypeAuditEnable:       {LevelAccess, on((*tx).auditEnable)},
	TypeAuditNote:         {LevelAccess, on((*tx).auditNote)},
	TypeAuditAppend:       {LevelAccess, on((*tx).auditAppend)},
	TypeAuditPrune:        {LevelAccess, on((*tx).auditPrune)},
	TypeAuditStreamCreate: {LevelAccess, on((*tx).auditStreamCreate)},
	TypeAuditStreamDelete: {LevelAccess, on((*tx).auditStreamDelete)},
	TypeAuditStreamSent:   {LevelAccess, on((*tx).auditStreamSent)},

	TypeArtifactLimitRaise: {LevelManyApps, on((*tx).artifactLimitRaise)},
	TypeBuildsExpire:       {LevelBuilds, on((*tx).buildsExpire)},
	TypeRefResolve:         {LevelServing, on((*tx).refResolve)},

	TypeAppApply:          {1, on((*tx).appApply)},
	TypeSubmit:            {1, on((*tx).submit)},
	TypeStart:             {1, on((*tx).start)},
	TypePlaced:            {1, on((*tx).placed)},
	TypeAdvance:           {1, on((*tx).advance)},
	TypeWave:              {1, on((*tx).wave)},
	TypeWiden:             {LevelExactWaves, on((*tx).widen)},
	TypeCheckpoint:        {1, on((*tx).checkpoint)},
	TypeFinish:            {1, on((*tx).finish)},
	TypeApprove:           {1, on((*tx).approve)},
	TypePause:             {1, on((*tx).pause)},
	TypePromote:           {FirstLevel, on((*tx).promote)},
	TypeIgnoreFreeze:      {FirstLevel, on((*tx).ignoreFreeze)},
	TypeJudge:             {LevelMetrics, on((*tx).judge)},
	TypeIgnoreMetrics:     {LevelMetrics, on((*tx).ignoreMetrics)},
	TypeWatchFail:         {LevelTraffic, on((*tx).watchFail)},
	TypeUnhealthy:         {LevelTraffic, on((*tx).unhealthy)},
	TypeJobLease:          {1, on((*tx).jobLease)},
	TypeJobRequeue:        {1, on((*tx).jobRequeue)},
	TypeJobComplete:       {1, on((*tx).jobComplete)},
	TypeJobFail:           {1, on((*tx).jobFail)},
	TypeArtifactRegister:  {1, on((*tx).artifactRegister)},
	TypeArtifactPlaced:    {1, on((*tx).artifactPlaced)},
	TypeRegionUpsert:      {1, on((*tx).regionUpsert)},
	TypeRegionRemove:      {LevelRegionRemoval, on((*tx).regionRemove)},
	TypeConvergenceEnable: {LevelConvergence, on((*tx).convergenceEnable)},
	TypeRegionRejoin:      {LevelConvergence, on((*tx).regionRejoin)},
	TypeRegionSkip:        {LevelConvergence, on((*tx).regionSkip)},
	TypeCatchUpBegin:      {LevelConvergence, on((*tx).catchUpBegin)},
	TypeCatchUpEnd:        {LevelConvergence, on((*tx).catchUpEnd)},
	TypeReconcile:         {LevelConvergence, on((*tx).reconcile)},
	TypeRepair:            {LevelConvergence, on((*tx).repair)},
	TypeMirror:            {1, on((*tx).mirror)},
	TypeTokenBootstrap:    {1, on((*tx).tokenBootstrap)},
	TypeTokenCreate:       {1, on((*tx).tokenCreate)},
	TypeTokenRevokeCopy:   {LevelRegionRemoval, on((*tx).tokenRevokeCopy)},
	TypeTokenRevoke:       {1, on((*tx).tokenRevoke)},
	TypeRulesApply:        {LevelAccess, on((*tx).rulesApply)},
	TypeRulesAdopt:        {LevelAccess, on((*tx).rulesAdopt)},
	TypeSignOut:           {LevelAccess, on((*tx).signOut)},
	TypeHistoryArchive:    {FirstLevel, on((*tx).historyArchive)},
	TypeHistoryDrop:       {FirstLevel, on((*tx).historyDrop)},
	TypeVote:              {FirstLevel, on((*tx).vote)},
	TypeTakeover:          {FirstLevel, on((*tx).takeover)},
	TypeReturned:          {FirstLevel, on((*tx).returned)},
	TypeMachineEnrol:      {FirstLevel, on((*tx).machineEnrol)},
	TypeMachineRegister:   {FirstLevel, on((*tx).machineRegister)},
	TypeMachineStanding:   {FirstLevel, on((*tx).machineStanding)},
	TypeWorkerStanding:    {LevelWorkers, on((*tx).workerStanding)},
	TypeHostJoin:          {LevelHosts, on((*tx).hostJoin)},
	TypeMachinePrune:      {LevelEphemeral, on((*tx).machinePrune)},
	TypeMachineRemove:     {FirstLevel, on((*tx).machineRemove)},
	TypeCellSplit:         {FirstLevel, on((*tx).cellSplit)},
	TypeCellMerge:         {FirstLevel, on((*tx).cellMerge)},
	TypeCellRotate:        {FirstLevel, on((*tx).cellRotate)},
	TypeJoinTokenCreate:   {FirstLevel, on((*tx).joinTokenCreate)},
	TypeJoinTokenRevoke:   {FirstLevel, on((*tx).joinTokenRevoke)},
	TypeWebhookCreate:     {FirstLevel, on((*tx).webhookCreate)},
	TypeWebhookDelete:     {FirstLevel, on((*tx).webhookDelete)},
	TypeWebhookRotate:     {LevelUpkeep, on((*tx).webhookRotate)},
	TypeSinkRotate:        {LevelUpkeep, on((*tx).sinkRotate)},
	TypeSinkCreate:        {FirstLevel, on((*tx).sinkCreate)},
	TypeSinkDelete:        {FirstLevel, on((*tx).sinkDelete)},
	TypeSinkProgress:      {FirstLevel, on((*tx).sinkProgress)},
	TypeSecretSet:         {LevelSurroundings, on((*tx).secretSet)},
	TypeSecretDelete:      {LevelSurroundings, on((*tx).secretDelete)},
	TypeReseal:            {LevelSurroundings, on((*tx).reseal)},
	TypeHookBegin:         {FirstLevel, on((*tx).hookBegin)},
	TypeHookLease:         {FirstLevel, on((*tx).hookLease)},
	TypeHookRequeue:       {FirstLevel, on((*tx).hookRequeue)},
	TypeHookDrop:          {LevelPreempt, on((*tx).hookDrop)},
	TypeHookEnd:           {FirstLevel, on((*tx).hookEnd)},
	TypeLogStored:         {FirstLevel, on((*tx).logStored)},
	TypeAppRan:            {LevelRan, on((*tx).appRan)},
	TypeArtifactDelete:    {LevelUpkeep, on((*tx).artifactDelete)},
	TypeSwept:             {LevelUpkeep, on((*tx).swept)},
	TypeStoreAdvance:      {LevelObjectStore, on((*tx).storeAdvance)},
	TypeQuotaSet:          {LevelUpkeep, on((*tx).quotaSet)},
	TypePrune:             {LevelUpkeep, on((*tx).prune)},
	TypeAppLeave:          {LevelUpkeep, on((*tx).appLeave)},
	TypeHistoryImport:     {LevelUpkeep, on((*tx).historyImport)},
	TypeAppArrive:         {LevelUpkeep, on((*tx).appArrive)},
}

// handler is one command's transition.
type handler func(*tx, *Command) (Result, error)

// on makes a handler of a transition that takes a payload of type P.
func on[P any](f func(*tx, *P) (Result, error)) handler {
	return func(t *tx, c *Command) (Result, error) {
		var p P
		if err := json.Unmarshal(c.Data, &p); err != nil {
			return Result{}, starling.Invalidf("data", "payload of %s: %v", c.Type, err)
		}
		return f(t, &p)
	}
}
