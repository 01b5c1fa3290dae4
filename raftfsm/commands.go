package raftfsm

import (
	"encoding/json"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// commands gives each command type its level and its handler. A new type needs a new level; see Level. The numbers of
// released types must stay, because a stored entry raises the level in use by them, and transitions read that level.
var commands = map[Type]struct {
	level int
	apply handler
}{
	TypeAuditEnable:       {4, on((*tx).auditEnable)},
	TypeAuditNote:         {4, on((*tx).auditNote)},
	TypeAuditAppend:       {4, on((*tx).auditAppend)},
	TypeAuditPrune:        {4, on((*tx).auditPrune)},
	TypeAuditStreamCreate: {4, on((*tx).auditStreamCreate)},
	TypeAuditStreamDelete: {4, on((*tx).auditStreamDelete)},
	TypeAuditStreamSent:   {4, on((*tx).auditStreamSent)},

	TypeArtifactLimitRaise: {8, on((*tx).artifactLimitRaise)},
	TypeBuildsExpire:       {8, on((*tx).buildsExpire)},
	TypeRefResolve:         {9, on((*tx).refResolve)},
	TypePass:               {LevelPass, on((*tx).pass)},
	TypeSplitImages:        {LevelSplitImages, on((*tx).splitImages)},
	TypeSchedulesUpdate:    {LevelSchedules, on((*tx).schedulesUpdate)},
	TypeJobStart:           {LevelSchedules, on((*tx).jobStart)},
	TypePassEnd:            {LevelPass, on((*tx).passEnd)},

	TypeAppApply:          {1, on((*tx).appApply)},
	TypeSubmit:            {1, on((*tx).submit)},
	TypeStart:             {1, on((*tx).start)},
	TypePlaced:            {1, on((*tx).placed)},
	TypeAdvance:           {1, on((*tx).advance)},
	TypeWave:              {1, on((*tx).wave)},
	TypeWiden:             {5, on((*tx).widen)},
	TypeCheckpoint:        {1, on((*tx).checkpoint)},
	TypeFinish:            {1, on((*tx).finish)},
	TypeApprove:           {1, on((*tx).approve)},
	TypePause:             {1, on((*tx).pause)},
	TypePromote:           {2, on((*tx).promote)},
	TypeIgnoreFreeze:      {2, on((*tx).ignoreFreeze)},
	TypeJudge:             {4, on((*tx).judge)},
	TypeIgnoreMetrics:     {4, on((*tx).ignoreMetrics)},
	TypeWatchFail:         {6, on((*tx).watchFail)},
	TypeUnhealthy:         {6, on((*tx).unhealthy)},
	TypeJobLease:          {1, on((*tx).jobLease)},
	TypeJobRequeue:        {1, on((*tx).jobRequeue)},
	TypeJobComplete:       {1, on((*tx).jobComplete)},
	TypeJobFail:           {1, on((*tx).jobFail)},
	TypeArtifactRegister:  {1, on((*tx).artifactRegister)},
	TypeArtifactPlaced:    {1, on((*tx).artifactPlaced)},
	TypeRegionUpsert:      {1, on((*tx).regionUpsert)},
	TypeRegionRemove:      {6, on((*tx).regionRemove)},
	TypeConvergenceEnable: {6, on((*tx).convergenceEnable)},
	TypeRegionRejoin:      {6, on((*tx).regionRejoin)},
	TypeRegionSkip:        {6, on((*tx).regionSkip)},
	TypeCatchUpBegin:      {6, on((*tx).catchUpBegin)},
	TypeCatchUpEnd:        {6, on((*tx).catchUpEnd)},
	TypeReconcile:         {6, on((*tx).reconcile)},
	TypeRepair:            {6, on((*tx).repair)},
	TypeMirror:            {1, on((*tx).mirror)},
	TypeTokenBootstrap:    {1, on((*tx).tokenBootstrap)},
	TypeTokenCreate:       {1, on((*tx).tokenCreate)},
	TypeTokenRevokeCopy:   {6, on((*tx).tokenRevokeCopy)},
	TypeTokenRevoke:       {1, on((*tx).tokenRevoke)},
	TypeRulesApply:        {4, on((*tx).rulesApply)},
	TypeRulesAdopt:        {4, on((*tx).rulesAdopt)},
	TypeSignOut:           {4, on((*tx).signOut)},
	TypeHistoryArchive:    {2, on((*tx).historyArchive)},
	TypeHistoryDrop:       {2, on((*tx).historyDrop)},
	TypeVote:              {2, on((*tx).vote)},
	TypeTakeover:          {2, on((*tx).takeover)},
	TypeReturned:          {2, on((*tx).returned)},
	TypeMachineEnrol:      {2, on((*tx).machineEnrol)},
	TypeMachineRegister:   {2, on((*tx).machineRegister)},
	TypeMachineStanding:   {2, on((*tx).machineStanding)},
	TypeWorkerStanding:    {8, on((*tx).workerStanding)},
	TypeHostJoin:          {5, on((*tx).hostJoin)},
	TypeMachinePrune:      {5, on((*tx).machinePrune)},
	TypeMachineRemove:     {2, on((*tx).machineRemove)},
	TypeCellSplit:         {2, on((*tx).cellSplit)},
	TypeCellMerge:         {2, on((*tx).cellMerge)},
	TypeCellRotate:        {2, on((*tx).cellRotate)},
	TypeJoinTokenCreate:   {2, on((*tx).joinTokenCreate)},
	TypeJoinTokenRevoke:   {2, on((*tx).joinTokenRevoke)},
	TypeWebhookCreate:     {2, on((*tx).webhookCreate)},
	TypeWebhookDelete:     {2, on((*tx).webhookDelete)},
	TypeWebhookRotate:     {4, on((*tx).webhookRotate)},
	TypeSinkRotate:        {4, on((*tx).sinkRotate)},
	TypeSinkCreate:        {2, on((*tx).sinkCreate)},
	TypeSinkDelete:        {2, on((*tx).sinkDelete)},
	TypeSinkProgress:      {2, on((*tx).sinkProgress)},
	TypeSecretSet:         {3, on((*tx).secretSet)},
	TypeSecretDelete:      {3, on((*tx).secretDelete)},
	TypeReseal:            {3, on((*tx).reseal)},
	TypeHookBegin:         {2, on((*tx).hookBegin)},
	TypeHookLease:         {2, on((*tx).hookLease)},
	TypeHookRequeue:       {2, on((*tx).hookRequeue)},
	TypeHookDrop:          {5, on((*tx).hookDrop)},
	TypeHookEnd:           {2, on((*tx).hookEnd)},
	TypeLogStored:         {2, on((*tx).logStored)},
	TypeAppRan:            {3, on((*tx).appRan)},
	TypeArtifactDelete:    {4, on((*tx).artifactDelete)},
	TypeSwept:             {4, on((*tx).swept)},
	TypeStoreAdvance:      {6, on((*tx).storeAdvance)},
	TypeQuotaSet:          {4, on((*tx).quotaSet)},
	TypePrune:             {4, on((*tx).prune)},
	TypeAppLeave:          {4, on((*tx).appLeave)},
	TypeHistoryImport:     {4, on((*tx).historyImport)},
	TypeAppArrive:         {4, on((*tx).appArrive)},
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
