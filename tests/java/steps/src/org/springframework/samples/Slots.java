package org.springframework.samples;

import assent.spring.steps.SagaStep;

/** A step of an application whose package begins like that of a library. */
public class Slots {
    @SagaStep(name = "take-slot", compensate = "free")
    public void take() {
    }

    public void free() {
    }
}
