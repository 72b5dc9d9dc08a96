/** The public types that only React Native has. */

/** A file on this device, as a picker describes it. */
export interface DeviceFile {
  /** A `file:` URI, or on Android a `content:` URI. */
  readonly uri: string;
  /** Default: `fileName`, or else the end of `uri`. */
  readonly name?: string | null | undefined;
  readonly fileName?: string | null | undefined;
  /** Default: `type` if that is a media type, or else what the system knows. A picture's bytes correct it. */
  readonly mimeType?: string | null | undefined;
  readonly type?: string | null | undefined;
  /** Replaces the option `original` of `send` for this file. */
  readonly original?: boolean | undefined;
}

declare module "../types/files.js" {
  interface NewFileKinds {
    readonly device: DeviceFile;
  }
}
