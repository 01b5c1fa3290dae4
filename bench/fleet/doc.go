// Package fleet measures a region's servers under many simulated machines: enrolment, reports, a change of leader, and many apps.
package fleet
