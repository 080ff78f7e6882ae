package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	journalFile = "soak.jsonl"

	// The steps that every run must have.
	requestStep     = "Request"
	applicationStep = "Route or certificate change"
	endpointStep    = "Endpoint change"
	epochStep       = "Epoch floor check"
	// finalStep is the last step of a complete run.
	finalStep = "Final check"
)

// journalEntry is a line of the journal. It has the conditions of the run, the result of a step, or a sample.
type journalEntry struct {
	Seconds    float64 `json:"seconds"`
	Conditions string  `json:"conditions,omitempty"`

	Step  string `json:"step,omitempty"`
	Error string `json:"error,omitempty"`

	seriesID
	Value float64 `json:"value,omitempty"`
}

// seriesID identifies a series of samples.
type seriesID struct {
	Gauge string `json:"gauge,omitempty"`
	// Subject is the role of a process, or a group of objects.
	Subject string `json:"subject,omitempty"`
	// Instance distinguishes the processes and terms of a subject.
	Instance string `json:"instance,omitempty"`
}

// journal writes each entry to disk at once, so that an interrupted soak can still be judged.
type journal struct {
	began time.Time

	mu   sync.Mutex
	file *os.File
	// err is the first write error.
	err error
}

func createJournal(dir string) (*journal, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(dir, journalFile))
	if err != nil {
		return nil, err
	}
	return &journal{began: time.Now(), file: file}, nil
}

func (j *journal) elapsed() time.Duration { return time.Since(j.began) }

func (j *journal) write(entry journalEntry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	entry.Seconds = float64(j.elapsed().Milliseconds()) / 1e3
	err := json.NewEncoder(j.file).Encode(entry)
	j.err = cmp.Or(j.err, err)
}

// writeStep records the result of a step, unless the end of the run interrupted it.
func (j *journal) writeStep(ctx context.Context, step string, err error) {
	if ctx.Err() != nil {
		return
	}
	entry := journalEntry{Step: step}
	if err != nil {
		entry.Error = err.Error()
		logf("    FAILED: %s: %v", step, err)
	}
	j.write(entry)
}

func (j *journal) writeSample(g gauge, subject, instance string, value float64) {
	j.write(journalEntry{seriesID: seriesID{Gauge: g.title, Subject: subject, Instance: instance}, Value: value})
}

// close must be called after the last write.
func (j *journal) close() error { return errors.Join(j.err, j.file.Close()) }
