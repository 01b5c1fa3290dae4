package starling

import (
	"maps"
	"slices"
	"time"
)

// ScheduledJob is a command that runs at set times on one machine of an app.
type ScheduledJob struct {
	Schedule string   `json:"schedule" doc:"A cron expression of five fields"`
	TimeZone string   `json:"time_zone,omitempty" doc:"As in the IANA database. The default is UTC"`
	Run      []string `json:"run"`
	Timeout  Duration `json:"timeout,omitempty" doc:"The default is one hour"`
	Process  string   `json:"process,omitempty" doc:"The process whose machines, variables and limits it uses"`
}

// Bounds and defaults of scheduled jobs.
const (
	MaxScheduledJobs  = 16 // of one app
	DefaultJobTimeout = time.Hour
	MaxJobRunsKept    = 100 // of one job
	// JobStartWindow is how late a run may start, unless the next one is due earlier.
	JobStartWindow = 15 * time.Minute
	// JobDrainWait is how long a drain waits for a run.
	JobDrainWait = 10 * time.Minute
)

// TimeoutOrDefault returns how long a run may take.
func (j *ScheduledJob) TimeoutOrDefault() time.Duration {
	if j.Timeout == 0 {
		return DefaultJobTimeout
	}
	return j.Timeout.D()
}

// checkJobs checks all but the schedules and time zones, which package cron knows.
func (d *DeploySpec) checkJobs() error {
	switch {
	case len(d.Jobs) > MaxScheduledJobs:
		return Invalidf("deploy.job", "%d jobs exceed the limit of %d", len(d.Jobs), MaxScheduledJobs)
	case len(d.Jobs) > 0 && !d.Supervised() && d.User == "":
		return WithHint("deploy.job", "set deploy.user", "the app has no process, so its jobs would run as the agent's user")
	}
	for _, name := range slices.Sorted(maps.Keys(d.Jobs)) {
		j, field := d.Jobs[name], "deploy.job."+name
		_, taken := d.Processes[name]
		_, known := d.Processes[j.Process]
		switch {
		case !processNameRE().MatchString(name):
			return Invalidf("deploy.job", "%.40q: a job name must be at most 32 lower-case letters, digits and dashes, starting with a letter", name)
		case taken:
			return Invalidf("deploy.job", "%q is also the name of a process: rename one", name)
		case len(j.Run) == 0 || j.Run[0] == "":
			return Invalidf(field+".run", "is missing: specify the job's command")
		case j.Timeout != 0 && (j.Timeout.D() < time.Second || j.Timeout.D() > MaxRunTimeout):
			return Invalidf(field+".timeout", "%s is not between 1s and %s", j.Timeout, MaxRunTimeout)
		case j.Process != "" && !known:
			return Invalidf(field+".process", "the app has no process %.40q", j.Process)
		}
	}
	return nil
}

// JobRunState is the outcome of a run so far. Later releases may add values.
type JobRunState string

// Values of JobRunState.
const (
	JobRunning   JobRunState = "running"
	JobSucceeded JobRunState = "succeeded"
	JobFailed    JobRunState = "failed" // it exited with an error, or was stopped
	JobMissed    JobRunState = "missed" // it has not started, and will not
	JobLost      JobRunState = "lost"   // its machine has not reported its result
)

// Bad reports whether a run in this state needs attention.
func (s JobRunState) Bad() bool { return s != JobRunning && s != JobSucceeded }

// EventJobFailed is about a run that has failed, was missed or is lost. Detail: which, and why, without its output.
const EventJobFailed = "app.job_failed"

// JobRun is the record of one run of a scheduled job.
type JobRun struct {
	App   string      `json:"app"`
	Job   string      `json:"job"`
	ID    string      `json:"id" doc:"Unique within the job. IDs sort by time"`
	Due   time.Time   `json:"due"`
	Actor string      `json:"actor,omitempty" doc:"Who started it, if not the schedule"`
	State JobRunState `json:"state"`

	Region     string    `json:"region,omitempty"`
	Machine    string    `json:"machine,omitempty"`
	Deployment string    `json:"deployment,omitempty" doc:"Whose release it used"`
	Timeout    Duration  `json:"timeout,omitempty"`
	StartedAt  time.Time `json:"started_at,omitzero"`
	EndedAt    time.Time `json:"ended_at,omitzero" doc:"Missing while it may be running, also if it is lost"`
	Status     int       `json:"status,omitempty" doc:"The exit status, as in shells"`
	Reason     string    `json:"reason,omitempty"`
}

const jobRunIDLayout, manualRunSuffix = "20060102T150405Z", "-manual"

// JobRunID returns the ID of the run that is due at a time. Every leader of every region computes the same.
func JobRunID(due time.Time, manual bool) string {
	if manual {
		return due.UTC().Format(jobRunIDLayout) + manualRunSuffix
	}
	return due.UTC().Format(jobRunIDLayout)
}

// CheckJobRun validates the names of a job and of one of its runs.
func CheckJobRun(job, id string) error {
	if !processNameRE().MatchString(job) {
		return Invalidf("job", "%.40q is not a job's name", job)
	}
	due, err := time.Parse(jobRunIDLayout, id[:min(len(id), len(jobRunIDLayout))])
	if err != nil || id != JobRunID(due, false) && id != JobRunID(due, true) {
		return Invalidf("run", "%.40q is not a run's ID, such as 20270109T030000Z", id)
	}
	return nil
}

// Open reports whether the run may still be in progress.
func (r *JobRun) Open() bool { return r.EndedAt.IsZero() }

// Problem describes a run whose state is Bad.
func (r *JobRun) Problem() string {
	text := "run " + r.ID + " of job " + r.Job + map[JobRunState]string{JobFailed: " failed", JobMissed: " was missed", JobLost: " is lost"}[r.State]
	if r.Machine != "" {
		text += " on " + r.Region + "/" + r.Machine
	}
	return text + ": " + r.Reason
}

// JobStatus describes a scheduled job of an app's newest release.
type JobStatus struct {
	Name string `json:"name"`
	ScheduledJob
	Next    time.Time `json:"next,omitzero" doc:"Missing while the app is stopped"`
	Running *JobRun   `json:"running,omitempty"`
	Last    *JobRun   `json:"last,omitempty" doc:"The newest run that is not running"`
}

// JobOutput is the end of what a run has printed.
type JobOutput struct {
	Text    string `json:"text"`
	Partial bool   `json:"partial,omitempty" doc:"Its beginning was dropped"`
}
