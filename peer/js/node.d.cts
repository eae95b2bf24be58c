// The types of `require('easypeers')`, which is the class itself.
import type * as api from './easypeers.js' with { 'resolution-mode': 'import' }

declare const Easypeers: typeof api.Easypeers & { Easypeers: typeof api.Easypeers }
type Easypeers = api.Easypeers

declare namespace Easypeers {
  type Channel<T = unknown> = api.Channel<T>
  type ChannelContext = api.ChannelContext
  type ChannelSendOptions = api.ChannelSendOptions
  type Data = api.Data
  type EasypeersError = api.EasypeersError
  type ErrorCode = api.ErrorCode
  type Json = api.Json
  type LoginOptions = api.LoginOptions
  type User = api.User
  type Member = api.Member
  type Profile = api.Profile
  type RequestContext = api.RequestContext
  type RequestOptions = api.RequestOptions
  type Events = api.Events
  type FileOffer = api.FileOffer
  type Progress = api.Progress
  type SendFileOptions = api.SendFileOptions
  type Transfer = api.Transfer
  type Transferred = api.Transferred
  type IceServer = api.IceServer
  type Message = api.Message
  type Options = api.Options
  type PeerInfo = api.PeerInfo
  type Rate = api.Rate
  type Receipt = api.Receipt
  type SendOptions = api.SendOptions
  type SharedState<T = Record<string, any>> = api.SharedState<T>
  type StateChange<T = Record<string, any>> = api.StateChange<T>
  type StatusCode = api.StatusCode
  type Stats = api.Stats
  type Status = api.Status
}

export = Easypeers
