'use strict';
// A result object of an ordinary class.

class Outcome {
  constructor(succeeded, value) {
    this.succeeded = succeeded;
    this.value = value;
  }
}

module.exports = { Outcome };
