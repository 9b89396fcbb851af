"""Problems of single nodes: their failures, their speed, their start and their versions."""
